// The directories that contain a machine's copies. These functions block if the disk hangs.
#pragma once

#include <string>

#include "daemon/client/copies.hh"
#include "daemon/config/config.hh"
#include "replication/copies/allowance.hh"
#include "replication/copies/inventory.hh"

namespace vxs::replication {

/// Creates the directory of a copy. Root gives it to a user that cannot access this host's history.
[[nodiscard]] Result<void> create_copy(const std::string& repository);
/// Succeeds if there is no such copy. The next call completes an interrupted one.
[[nodiscard]] Result<void> delete_copy(const std::string& repository);

/// Returns the fields that the copy itself records.
[[nodiscard]] CopyEntry describe_copy(const client::CopyPaths& paths, const std::string& host);

/// The generation is saved beside the copy, and outlasts it. It is initially 0.
[[nodiscard]] Result<CopyGeneration> read_generation(const std::string& repository);
[[nodiscard]] Result<void> write_generation(const std::string& repository,
                                            CopyGeneration generation);
[[nodiscard]] std::vector<std::string> hosts_with_generation(const std::string& directory);

/// Measures the copies. Reserves the space that this machine's own histories and its journal may
/// still need, but nothing for etcd.
[[nodiscard]] CopySpace measure_copies(const client::CopyPaths& paths, const config::Config& config,
                                       const std::string& ha_history);

}  // namespace vxs::replication
