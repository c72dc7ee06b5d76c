// The settings in [replication] and [ha-store] that vxenstored-replicate uses, and their only
// parser. Performs no I/O.
//
// They are not part of Config, so that an invalid pool setting cannot stop Xenstore, and an invalid
// setting of the daemon cannot stop the disk locks.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/config/file.hh"

namespace vxs::config {

/// The table [ha-store].
struct HaStoreSettings {
  std::string store = "ha";  ///< the key `name`
  std::string run_dir = "/run/vxenstored-ha";
  std::string state_dir = "/var/lib/vxenstored-ha";
  /// "HOST:PORT" on which to accept other members. Empty to follow this host's member key.
  std::string listen;
  std::chrono::milliseconds ttl{1500};
  /// How long a request waits for a leader. parse_pool_settings() derives the default from `ttl`.
  std::chrono::milliseconds request_timeout{};
};

struct PoolSettings {
  std::vector<std::string> etcd;  ///< URLs; empty if this host is not in a pool
  std::string ca, cert, key;      ///< paths of PEM files; may be empty
  bool insecure = false;          ///< allow http:// to endpoints other than loopback
  std::string name;               ///< empty to use the hostname
  std::string lock_dir;           ///< empty to use the default directories
  bool vms = true;                ///< publish the VM list
  std::chrono::milliseconds interval{1000};
  /// Globs for the names of VMs that may share a name or a writable disk with a VM on another host.
  std::vector<std::string> allow_duplicates;
  std::string fence;  ///< shell command in which {host} expands to a host; may be empty
  std::chrono::milliseconds fence_timeout{60'000};
  HaStoreSettings ha_store;
};

struct ParsedPoolSettings {
  PoolSettings settings;              ///< an invalid setting has its default value
  std::vector<std::string> errors;    ///< unknown keys and invalid values, each with its location
  std::vector<std::string> warnings;  ///< removed keys
};

/// Parses the pool's keys in `assignments`, and ignores the others. If several assignments to a
/// setting are not marked as overridden, only the first counts, so pass the command line first.
[[nodiscard]] ParsedPoolSettings parse_pool_settings(const std::vector<Assignment>& assignments);

/// Returns "" if `value` is valid for `key`, such as "ha-store.ttl", and otherwise the expected
/// form. REQUIRES: `key` is a pool setting.
[[nodiscard]] std::string check_pool_value(std::string_view key, const std::string& value);

/// Returns the first fault in `files` for which vxenstored-replicate would fail, or nullopt. This
/// includes the faults that it tolerates until it connects or listens, except in certificate files.
[[nodiscard]] std::optional<std::string> find_pool_error(const ConfigFiles& files);
/// Returns the error for the first certificate or key that does not exist, with its location.
[[nodiscard]] std::optional<std::string> find_missing_pool_file(
    const std::vector<Assignment>& assignments);

}  // namespace vxs::config
