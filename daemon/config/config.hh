// The daemon's settings, after merging the command line, environment, configuration file and
// defaults.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/config/config_files.hh"
#include "daemon/config/quota.hh"
#include "protocol/ids.hh"
#include "store/base/keep_free.hh"

namespace vxs::config {

/// Policy for the state from a previous boot (--on-reboot).
enum class OnReboot : std::uint8_t {
  kAuto,     ///< kReset if Xen is present, otherwise kRestore (default)
  kReset,    ///< start with an empty store; the old state remains only in the history
  kRestore,  ///< continue with the old state
};

/// Where the history is stored (`storage` in [history]).
enum class HistoryStorage : std::uint8_t {
  kDisk,    ///< in the state directory (default)
  kMemory,  ///< in the runtime directory, until the host reboots
};

/// Maximum number of patterns in Config::redact. Every change is matched against each pattern.
inline constexpr std::size_t kMaxRedactPatterns = 100;
/// Several sets of rules must fit into one message to the history process.
inline constexpr std::size_t kMaxRedactBytes = 16U << 10U;

/// Patterns for nodes in which toolstacks and guest tools store secrets: VNC passwords (libxl
/// stores each one in the backend, in its own copy of the backend and under /vm) and the clipboard
/// contents of guest desktops.
inline constexpr std::array<std::string_view, 3> kSecretPatterns{
    "/**/vncpasswd", "/local/domain/*/data/report_clipboard", "/local/domain/*/data/set_clipboard"};

/// Whether to serve Xen guests (--xen).
enum class XenMode : std::uint8_t {
  kAuto,  ///< serve guests if an event channel device exists (default)
  kOn,    ///< fail to start without Xen
  kOff,   ///< serve socket clients only, without probing for Xen
};

/// The least severe messages that are logged (--log-level).
enum class LogLevel : std::uint8_t { kError, kWarning, kInfo, kDebug };

/// Built by parse_config() (options.hh) or resolve() (settings.hh), which make all paths absolute.
/// The member initialisers are the defaults of the settings that have a fixed default.
struct Config {
  /// The main file that the command line selects. It need not exist.
  std::string config_file;
  /// The files that were parsed.
  ConfigFiles files;
  /// The files that supplied the settings that wait for the next boot. After a crash, these can be
  /// earlier versions (see merge_after_crash()).
  ConfigFiles startup_files;
  /// Run directory: $XENSTORED_RUNDIR, then `run-dir` in the file, then /var/run/xenstored (A1).
  std::string run_dir;
  /// Listening socket: $XENSTORED_PATH, then `socket` in the file, then <run_dir>/socket (A1).
  std::string socket_path;
  /// Path of the pid file. Empty (the default) if none is written.
  std::string pid_file;
  /// Directory for persistent state (Git history and locks): --state-dir, then `state-dir` in the
  /// file, then $XENSTORED_RUNDIR/state for a private run directory, then /var/lib/vxenstored.
  std::string state_dir;
  /// Directory for the journal and checkpoints: --journal-dir, then `journal-dir` in the file.
  /// Defaults to runtime_dir()/journal. May be a symbolic link (process/journal_directory.hh).
  std::string journal_dir;
  /// Base directory for relative trace file names (-T, CONTROL logfile). Defaults to
  /// /var/lib/xen/xenstore.
  std::string log_dir;
  /// Path of the trace file. Empty (the default) disables tracing.
  std::string trace_file;
  /// Trace switches such as "+io" or "-obj", applied in order to the default set, obj and io (I10).
  std::vector<std::string> trace_control;

  LogLevel log_level = LogLevel::kInfo;

  /// Fork into the background. Cleared by -N.
  bool daemonize = true;
  /// -U: C xenstored executed this binary and left its state and descriptors for it (hot swap).
  bool live_update = false;
  /// Drop privileges at start-up (daemon/confinement).
  bool confinement = true;
  /// -K: keep the nodes of destroyed domains.
  bool keep_orphans = false;
  /// Record changes in the Git history.
  bool history_enabled = true;
  /// kMemory also lowers the default of `history_max_size`.
  HistoryStorage history_storage = HistoryStorage::kDisk;
  /// Maximum age of the changes in the history: 0 for unlimited, otherwise at least one hour.
  std::chrono::seconds history_max_age{0};
  /// Space that the history must leave free on its file system.
  KeepFree keep_free;
  /// Maximum size of the history: the smaller of a percentage of its file system and an absolute
  /// size. 0 MiB means unlimited.
  KeepFree history_max_size{.percent = 10, .mib = 8192};
  /// Patterns (protocol/path_glob.hh) for paths whose values are not written to the history. At
  /// most kMaxRedactPatterns.
  std::vector<std::string> redact;
  /// Also redact kSecretPatterns, and mask credentials inside other values.
  bool redact_secrets = true;
  /// Upper limit of the per-guest history quota (see guest_quota_bytes()); 0 disables the quota.
  std::uint64_t guest_burst_bytes = std::uint64_t{64} << 20U;
  /// --ha-store: a write is acknowledged only after the replicator has confirmed it.
  bool ha_store = false;
  OnReboot on_reboot = OnReboot::kAuto;
  XenMode xen = XenMode::kAuto;
  /// Send socket clients a whole directory listing in one reply even if it exceeds 4,096 bytes.
  bool large_directory_replies = false;
  /// Maximum total size of the journal segments. resolve() defaults it to a tenth of the host's
  /// memory, clamped to between 64 MiB and 256 MiB, and reduces that on a small file system.
  std::uint64_t journal_max_bytes = 256U << 20;
  /// Let the other members of the pool fetch this host's history. Like the next two settings, it is
  /// in [replication], and only vxenstored-replicate and vxs use it.
  bool share_history = true;
  /// The directory for the copies of other hosts' histories.
  std::string copies_dir;
  /// Maximum total size of those copies, with the same meaning as `history_max_size`.
  KeepFree copies_max_size{.percent = 20, .mib = 32768};
  /// -m: the domain in which the daemon runs.
  DomId store_domid = 0;
  /// -p: the privileged control domain.
  DomId control_domid = 0;
  std::uint64_t min_seq = 0;  ///< a journal that ends before this number skips ahead to it
  /// -e: the remote event channel port of the store domain's own ring. If 0, the daemon queries the
  /// kernel.
  std::uint32_t event_port = 0;
  /// -w watch-event: how long a watch event stays queued for a guest that is not reading its ring.
  /// 0 means indefinitely.
  std::chrono::seconds watch_event_timeout{20};
  /// -w update: how long the new daemon of a live update may take to start serving.
  std::chrono::seconds update_timeout{10};
  /// --watchdog: the supervisor kills a daemon that is unresponsive for this long. 0 disables the
  /// watchdog. If unset, systemd's WatchdogSec= or the supervisor's default applies.
  std::optional<std::chrono::milliseconds> watchdog;
  /// --backoff-max: the longest delay before the supervisor restarts the daemon.
  std::chrono::milliseconds backoff_max = std::chrono::seconds(5);
  /// --start-timeout: how long a restarted daemon may take to become ready. 0 means indefinitely.
  std::chrono::milliseconds start_timeout = std::chrono::minutes(5);
  /// Global quota values (conformance G).
  QuotaSettings quotas;

  /// Warnings to log at start-up, for example about obsolete options (I2).
  std::vector<std::string> warnings;

  /// Returns all redaction rules: `redact`, plus the built-in ones if `redact_secrets` is set.
  /// A store that is restored from its history gets fewer built-in rules.
  [[nodiscard]] std::vector<std::string> redaction_rules(bool xen_present = true) const;
  /// Returns true if a reboot relies on the history to preserve the store's values.
  [[nodiscard]] bool restores_from_history(bool xen_present) const noexcept {
    return restore_on_reboot(xen_present) && !ha_store && history_storage == HistoryStorage::kDisk;
  }
  /// Returns the directory for our own files that last until a reboot (runtime_directory.hh).
  [[nodiscard]] std::string runtime_dir() const;
  /// Returns the path of the bare Git repository.
  [[nodiscard]] std::string history_dir() const;
  /// Returns `history_max_size` in bytes (history_size.hh).
  [[nodiscard]] std::uint64_t history_max_bytes(const DiskSpace& space) const noexcept;
  /// Returns whether to restore the state of a previous boot. `xen_present`, the result of probing
  /// for the event channel device, resolves OnReboot::kAuto.
  [[nodiscard]] bool restore_on_reboot(bool xen_present) const noexcept;
};

}  // namespace vxs::config
