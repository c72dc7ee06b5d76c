// Looks up and describes the stores in etcd, for the `vxs fleet` commands.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "replication/app/pools.hh"
#include "replication/etcd/etcd.hh"
#include "replication/leader/leader_key.hh"
#include "replication/vms/fleet_reader.hh"
#include "store/base/json/json_line.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct StoreEntry {
  std::string name;
  std::int64_t revision = 0;  ///< etcd revision of the leader key
  LeaderKey leader;
};
/// Returns nullopt if the store does not exist.
[[nodiscard]] Result<std::optional<StoreEntry>> find_store(Etcd& etcd, const std::string& name);

/// Calls read_fleet() and qualifies the names with the pool.
[[nodiscard]] Result<std::vector<FleetStore>> read_stores(const Pool& pool, VmSelection selection);
/// Returns the fields of a "fleet_store" object.
[[nodiscard]] Json store_json(const FleetStore& store);
/// Prints a warning to standard error if the store is unreadable.
void warn_if_unreadable(const FleetStore& store);

}  // namespace vxs::replication
