#include "replication/app/stores.hh"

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

}  // namespace vxs::replication
