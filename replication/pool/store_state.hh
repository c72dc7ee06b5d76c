// Reads a store's leader key together with its lineage.
#pragma once

#include "replication/pool/leader_key.hh"
#include "replication/pool/lineage.hh"

namespace vxs::replication {

/// A store's leader key and lineage at one etcd revision.
struct StoreState {
  std::optional<LeaderKey> key;  ///< unset if the store does not exist
  std::string value;             ///< the unparsed leader key
  std::int64_t revision = 0;     ///< of the leader key; 0 if the store does not exist
  Lineage lineage;               ///< the contents of the journal in etcd, for an HA store
  std::uint64_t cluster = 0;     ///< ID of the etcd cluster that replied
};
[[nodiscard]] std::string lineage_key_name(std::string_view store);
[[nodiscard]] ReadRequest state_request(std::string_view store);
/// Parses the reply to state_request(). Fails like parse_leader_reply().
[[nodiscard]] Result<StoreState> parse_state_reply(std::string_view store, const Page& page);

}  // namespace vxs::replication
