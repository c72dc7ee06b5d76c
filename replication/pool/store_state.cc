#include "replication/pool/store_state.hh"

namespace vxs::replication {

std::string lineage_key_name(std::string_view store) { return store_prefix(store) + "last-terms"; }

ReadRequest state_request(std::string_view store) {
  ReadRequest request = leader_request(store);
  request.from = lineage_key_name(store);
  return request;
}

Result<StoreState> parse_state_reply(std::string_view store, const Page& page) {
  Page leader_page = page;
  std::optional<Lineage> lineage;
  if (!page.keys.empty() && page.keys.front().key == lineage_key_name(store)) {
    lineage = parse_lineage(page.keys.front().value);
    leader_page.keys.erase(leader_page.keys.begin());
  }
  StoreState state;
  state.cluster = page.cluster;
  state.key = VXS_TRY(parse_leader_reply(store, leader_page));
  if (!state.key) return state;
  state.value = page.keys.back().value;
  state.revision = page.keys.back().revision;
  if (lineage) {
    state.lineage = *std::move(lineage);
  } else {
    // Without a lineage, only the current term is known.
    state.lineage = {.since = state.key->term, .terms = {{state.key->term, state.key->id, 0}}};
  }
  // The lineage is written once per term, and the leader key by every transaction.
  state.lineage.set_seq(state.key->seq);
  state.lineage.revision = state.revision;
  return state;
}

}  // namespace vxs::replication
