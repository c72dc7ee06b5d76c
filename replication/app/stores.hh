// Looks up the stores in etcd.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/leader/leader_key.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct StoreEntry {
  std::string name;
  std::int64_t revision = 0;  ///< etcd revision of the leader key
  LeaderKey leader;
};
/// Returns all stores in key order, without reading their journals. Fails if etcd is unreachable or
/// a store has an unsupported format.
[[nodiscard]] Result<std::vector<StoreEntry>> list_stores(Etcd& etcd);
/// Returns nullopt if the store does not exist.
[[nodiscard]] Result<std::optional<StoreEntry>> find_store(Etcd& etcd, const std::string& name);

}  // namespace vxs::replication
