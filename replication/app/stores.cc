#include "replication/app/stores.hh"

#include "replication/locks/confirmation.hh"

namespace vxs::replication {

Json store_json(const PoolStore& store) {
  const auto time = [](const std::string& text) {
    return parse_timestamp(text) ? Json(text) : Json();
  };
  const LeaderKey leader = store.leader.value_or(LeaderKey{});
  return {{"store", store.name},
          {"host", or_null(leader.host)},
          {"host_reachable", store.is_reachable()},
          {"state", store.error.empty() ? state_name(leader.state) : "unreadable"},
          {"state_text", nullptr},
          {"last_seen_time", time(leader.time)},
          {"vms", store.vms.size()},
          {"seq", store.is_ha_store() ? Json(leader.seq) : Json()},
          {"term", store.is_ha_store() ? Json(leader.term) : Json()},
          {"xenstore_version", or_null(store.xenstore.version)},
          {"xenstore_unreachable_since", time(store.xenstore.unreachable_since)},
          {"error", or_null(store.error)}};
}

Result<void> check_list_is_current(Context& context) {
  if (!context.options.locks.is_synced) return {};
  auto confirmed = context.options.machine().and_then([&](const Machine& machine) -> Result<void> {
    const Page page = VXS_TRY(context.etcd.read({.from = kGenerationKey}));
    return check_confirmed(context.etcd, machine, page.cluster);
  });
  if (!confirmed) confirmed.error().message.insert(0, "the list may be incomplete: ");
  return confirmed;
}

}  // namespace vxs::replication
