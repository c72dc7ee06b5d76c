// Parses the options of vxenstored-replicate from the command line and the configuration file.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "daemon/config/config.hh"
#include "replication/grpc/client.hh"
#include "replication/locks/host_locks.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// `mirror`: mirrors this host's own store to etcd.
struct MirrorOptions {
  bool vms = true;  ///< mirror the VM list
  std::vector<std::string> vm_keys{"name", "control/shutdown", "attr/vif/0/ipv4/0"};
  bool journal = false;
  std::string journal_dir;  ///< empty to use the daemon's journal directory
  std::chrono::milliseconds interval{1000};
  std::uint64_t budget = 64 << 20;  ///< limit on this host's share of etcd's database, in bytes
  /// Globs for the names of VMs that may share a name or a writable disk with a VM on another host.
  std::vector<std::string> allow_duplicates;
};
/// A host of an HA store.
struct Member {
  std::string name;     ///< satisfies is_valid_name()
  std::string address;  ///< "host:port" at which it accepts forwarded connections
};
/// `serve`: serves an HA store as its leader, or stands by.
struct ServeOptions {
  std::string store = "ha";
  std::vector<Member> members;  ///< includes this host; the names are unique
  std::string run_dir = "/run/vxenstored-ha";
  std::string state_dir = "/var/lib/vxenstored-ha";
  std::chrono::milliseconds ttl{1500};
  /// Shell command in which {host} expands to the previous leader. Empty to disable fencing.
  std::string fence;
  std::chrono::milliseconds fence_delay{3000};      ///< LeaderOptions::fence_delay
  std::chrono::milliseconds fence_timeout{60'000};  ///< the command is killed after this time
  bool force_failover = false;
  std::chrono::milliseconds request_timeout{};  ///< see ProxySession
};
/// `fleet`: lists the stores.
struct ListOptions {
  bool json = false;
};
/// `fleet vms`: lists the VMs and their hosts.
struct VmsOptions {
  std::string pattern;  ///< glob for VM names or UUIDs; empty matches all
  std::string host;     ///< empty for all hosts
  bool last_boot = false;
  bool json = false;
};
/// `fleet watch`: prints the VMs, then each change.
struct WatchOptions {};
/// `fleet open`: starts a temporary daemon on a copy of a store.
struct OpenOptions {
  std::string store;
  std::vector<std::string> command;  ///< empty to start a shell
};
/// `fleet bootstrap`: creates an HA store in etcd from a journal.
struct BootstrapOptions {
  std::string store;
  std::string journal_dir;                    ///< empty to use the daemon's journal directory
  std::optional<std::uint64_t> replace_term;  ///< overwrite an existing store that has this term
};
/// `fleet transfer`: moves the leadership of an HA store to another member.
struct TransferOptions {
  std::string store;
  std::string host;  ///< empty for any member
  std::chrono::milliseconds timeout{60'000};
};
/// `fleet recover`: shows or ends the recovery of an HA store after etcd has lost data.
struct RecoverOptions {
  std::string store;
  bool accept_loss = false;
  std::string host;  ///< the member whose journal to keep; empty for the journal in etcd
  std::chrono::milliseconds timeout{60'000};
};

/// `lock`: works with the disk locks in the HA store.
struct LockOptions {
  enum class Action : std::uint8_t { kList, kRelease, kAttach, kDetach, kSync };
  Action action = Action::kList;
  ServeOptions store;  ///< from [ha-store]
  /// Long enough for a failover, and well below the 40 s that libxl allows a hotplug script.
  std::chrono::milliseconds timeout{15'000};
  bool json = false;
  std::string host;             ///< for kRelease
  bool already_fenced = false;  ///< for kRelease
  std::string path;             ///< for kAttach
  Attachment attachment;        ///< for kAttach, without `disk`; only `device` for kDetach
  bool is_rebooting = false;    ///< for kDetach
};

/// The etcd cluster of one pool of hosts.
struct PoolOptions {
  std::string name;  ///< empty for the cluster from [replication] or the command line
  ClientOptions etcd;
};

struct Options {
  /// Never empty. The `fleet` query commands use the [fleet.NAME] sections if there are any. All
  /// other commands use this host's cluster.
  std::vector<PoolOptions> pools;
  std::string name;  ///< name of this host and of its store
  /// Path of the main configuration file, which need not exist.
  std::string config = vxs::config::kDefaultConfigFile;
  vxs::config::ConfigFiles files;  ///< that file and its drop-ins
  /// Set for the `lock` commands, which use neither `pools` nor `command`.
  std::optional<LockOptions> lock;
  std::variant<MirrorOptions, ServeOptions, ListOptions, VmsOptions, WatchOptions, OpenOptions,
               BootstrapOptions, TransferOptions, RecoverOptions>
      command;

  /// Returns the configuration of this host's daemon. The socket path also applies to a stock
  /// daemon. Fails if the daemon's keys are invalid.
  [[nodiscard]] Result<vxs::config::Config> daemon_config() const;
};

/// Returned instead of Options when no command should run: the newline-terminated text to print
/// (help, version or a usage error) and the exit status.
struct EarlyExit {
  int exit_code = 0;
  std::string message;
};
[[nodiscard]] Result<Options, EarlyExit> parse_command_line(int argc, const char* const* argv);

}  // namespace vxs::replication
