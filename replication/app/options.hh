// The options that the commands of vxenstored-replicate share, and their values from the
// configuration files.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/config/pool_settings.hh"
#include "replication/grpc/client.hh"
#include "replication/locks/host_locks.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// `pool locks`: lists the disk locks.
struct LocksOptions {
  bool json = false;
};
/// `pool release`: releases the disk locks of hosts.
struct ReleaseOptions {
  std::vector<std::string> hosts;
  std::string disk;  ///< empty for all of the host's disks
  bool already_fenced = false;
  std::string fence;  ///< shell command in which {host} expands to a host; may be empty
  std::chrono::milliseconds fence_timeout{};  ///< the command is killed after this time
};
/// `pool confirm`: confirms the etcd cluster on the administrator's word.
struct ConfirmOptions {
  bool is_restored = false;  ///< adopt a restored cluster, instead of confirming the joined one
};
/// `lock`: takes and releases this host's disk locks, for the hotplug script.
struct LockOptions {
  enum class Action : std::uint8_t { kAttach, kDetach, kSync, kReady };
  Action action = Action::kSync;
  /// Long enough for an election in etcd, and well below the 40 s that libxl allows a script.
  std::chrono::milliseconds timeout{15'000};
  std::string path;           ///< for kAttach
  Attachment attachment;      ///< for kAttach, without `disk`; only `device` for kDetach
  bool is_rebooting = false;  ///< for kDetach
  bool is_saved = false;      ///< for kDetach
};

/// The settings of this host's disk locks, which several commands share.
struct HostLockOptions {
  std::string run_dir = "/run/vxenstored-locks";
  std::string state_dir = "/var/lib/vxenstored-locks";
  std::chrono::milliseconds interval = kLockHeartbeatInterval;
  /// Whether `agent` maintains the locks. The default directories belong to the pool in the
  /// default configuration file, which the hotplug script uses.
  bool is_synced = false;
};

struct Options {
  ClientOptions etcd;
  std::string name;  ///< name of this host and of its store
  /// Path of the main configuration file, which need not exist.
  std::string config = vxs::config::kDefaultConfigFile;
  vxs::config::ConfigFiles files;  ///< that file and its drop-ins
  HostLockOptions locks;
  vxs::config::PoolSettings pool;  ///< from those files and the command line
  std::string ignored_error;       ///< the first error in those files, if a query has ignored it
  bool json = false;               ///< for the subcommands of `pool`

  /// Returns the configuration of this host's daemon. The socket path also applies to a stock
  /// daemon. Fails if the daemon's keys are invalid.
  [[nodiscard]] Result<vxs::config::Config> daemon_config() const;
  /// Returns whether the administrator has configured etcd, rather than `vxs pool create` or
  /// `join`.
  [[nodiscard]] bool uses_own_etcd() const {
    return !etcd.cert.starts_with("/etc/vxenstored/pool/");
  }
  /// Returns this machine as a holder of disk locks.
  [[nodiscard]] Result<Machine> machine() const {
    return this_machine(name, locks.run_dir, locks.state_dir);
  }
};

struct SettingSources {
  /// The values from the command line, by the key that they override.
  std::map<std::string, std::vector<std::string>> overrides;
  bool requires_file = false;  ///< Options::config or one of its drop-ins must exist
  bool is_query = false;       ///< only warn about invalid settings
};

/// Completes `options` from the files that `options.config` selects. Fails if no etcd endpoint is
/// configured.
[[nodiscard]] Result<void> read_settings(Options& options, const SettingSources& sources);

}  // namespace vxs::replication
