// Parses the options of vxenstored-replicate from the command line and the configuration file.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "daemon/config/config.hh"
#include "replication/app/usage.hh"
#include "replication/grpc/client.hh"
#include "replication/ha/service/serve_options.hh"
#include "replication/locks/host_locks.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// `agent`: publishes this host's heartbeat, VMs and locks.
struct AgentOptions {
  bool vms = true;  ///< publish the VM list
  std::chrono::milliseconds interval{1000};
  /// Globs for the names of VMs that may share a name or a writable disk with a VM on another host.
  std::vector<std::string> allow_duplicates;
};
/// `pool status`: prints the hosts, the HA store and the problems.
struct StatusOptions {
  bool json = false;
};
/// `pool vms`: lists the VMs and their hosts.
struct VmsOptions {
  std::string pattern;  ///< glob for VM names or UUIDs; empty matches all
  std::string host;     ///< empty for all hosts
  bool last_boot = false;
  bool json = false;
};
/// `pool watch`: prints the VMs, then each change.
struct WatchOptions {};
/// `pool bootstrap`: creates an HA store in etcd from a journal.
struct BootstrapOptions {
  std::string store;
  std::string journal_dir;                    ///< empty to use the daemon's journal directory
  std::optional<std::uint64_t> replace_term;  ///< overwrite an existing store that has this term
};
/// `pool transfer`: moves the leadership of an HA store to another member.
struct TransferOptions {
  std::string store;
  std::string host;  ///< empty for any member
  std::chrono::milliseconds timeout{60'000};
};
/// `pool recover`: shows or ends the recovery of an HA store after etcd has lost data.
struct RecoverOptions {
  std::string store;
  bool accept_loss = false;
  std::string host;  ///< the member whose journal to keep; empty for the journal in etcd
  std::chrono::milliseconds timeout{60'000};
};
/// `pool copies`: lists the copies of the hosts' histories, unless one of the changes is selected.
struct CopiesOptions {
  bool enable = false;
  std::vector<std::string> servers;
  std::string deleted_host;
  bool json = false;
};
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
  std::chrono::milliseconds fence_timeout{60'000};  ///< the command is killed after this time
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

struct RecordsOptions {
  std::string action;
  std::string machine;  ///< a line that the action `machines` prints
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
  std::string ha_state_dir;  ///< ServeOptions::state_dir, for the other commands
  std::variant<AgentOptions, ServeOptions, StatusOptions, VmsOptions, WatchOptions,
               BootstrapOptions, TransferOptions, RecoverOptions, LocksOptions, ReleaseOptions,
               LockOptions, RecordsOptions, CopiesOptions, ConfirmOptions>
      command;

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

/// Parses the command line, and then the configuration files for the options that it did not set.
[[nodiscard]] Result<Options, EarlyExit> parse_command_line(int argc, const char* const* argv);

}  // namespace vxs::replication
