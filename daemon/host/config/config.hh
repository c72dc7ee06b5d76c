// Everything the daemon can be told, after options, environment, file and defaults were merged.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/host/config/quota.hh"
#include "protocol/ids.hh"
#include "store/journal/journal.hh"
#include "store/keep_free.hh"

namespace vxs::config {

/// What becomes of the state of an earlier boot.
enum class AfterReboot : std::uint8_t {
  kAuto,   ///< kEmpty where Xen is present, kKeep elsewhere (default)
  kEmpty,  ///< state of another boot is history only
  kKeep,   ///< go on with it
};

/// Patterns in Config::redact: each is held against every change.
inline constexpr std::size_t kMaxRedact = 100;

/// Nodes in which toolstacks and guest tools keep secrets, as patterns: passwords of VNC displays
/// (libxl has each in the back-end, in its own copy of that, and below /vm), and what users copy on
/// a desktop in a guest.
inline constexpr std::array<std::string_view, 3> kSecrets{
    "/**/vncpasswd", "/local/domain/*/data/report_clipboard", "/local/domain/*/data/set_clipboard"};

/// --xen.
enum class XenMode : std::uint8_t {
  kAuto,  ///< look for an event-channel device (default)
  kOn,    ///< fail without
  kOff,   ///< sockets only, do not look
};

/// The least severe messages that are logged (--log-level).
enum class LogLevel : std::uint8_t { kError, kWarning, kInfo, kDebug };

/// Plain values. Every path is absolute. Built by parse_config() (options.hh) or resolve()
/// (settings.hh); the initialisers here are the defaults of what has a fixed one.
struct Config {
  /// The TOML file that was read; empty if none. --config, else
  /// /etc/vxenstored/vxenstored.toml if it exists.
  std::string config_file;
  /// What it said.
  std::string config_text;
  /// The same of the file that the settings are from which need a restart: of an earlier one, if a
  /// daemon died since (after_crash()).
  std::string start_file;
  std::string start_text;
  /// Run directory. $XENSTORED_RUNDIR, else run-dir of the file, else /var/run/xenstored (A1).
  std::string run_dir;
  /// Listening socket. $XENSTORED_PATH, else socket of the file, else <run_dir>/socket (A1).
  std::string socket_path;
  /// Where the pid is written; empty (default): nowhere.
  std::string pid_file;
  /// State that survives: Git history, locks. --state-dir, else the file, else
  /// $XENSTORED_RUNDIR/state if that variable is set, else /var/lib/vxenstored.
  std::string state_dir;
  /// Journal and checkpoints. --journal-dir, else the file, else <run_dir>/journal for
  /// durability memory, process and quorum, <state_dir>/journal for disk.
  std::string journal_dir;
  /// Relative trace file names (-T, CONTROL logfile) are under it. Default /var/lib/xen/xenstore.
  std::string log_dir;
  /// Trace file, absolute; empty (default): no trace.
  std::string trace_file;
  /// Trace switches "+io", "-obj", … to apply in this order to the default, obj and io (I10).
  std::vector<std::string> trace_control;

  LogLevel log_level = LogLevel::kInfo;

  /// Fork into the background. Default true; -N makes it false.
  bool daemonize = true;
  /// -U: this process was a C daemon until now, which left its state and descriptors (hot swap).
  bool live_update = false;
  /// -K: keep the nodes of a domain that died. Default false.
  bool keep_orphans = false;
  /// Write the Git history. Default true.
  bool history = true;
  /// What the Git history leaves free of its file system.
  store::KeepFree keep_free;
  /// The most that the Git history may take of its file system. 0 MiB: no limit.
  store::KeepFree history_size{.percent = 10, .mib = 8192};
  /// Paths whose values are not written to the Git history (protocol/path_glob.hh); at most
  /// kMaxRedact. Default: none.
  std::vector<std::string> redact;
  /// Also redacts kSecrets, and masks credentials inside other values. Default true.
  bool redact_secrets = true;
  /// Per-guest history quota, a token bucket: its capacity (0: unlimited) and its refill rate.
  std::uint64_t guest_burst_bytes = std::uint64_t{64} << 20U;
  std::uint64_t guest_bytes_per_day = std::uint64_t{100} << 20U;
  /// When a reply may leave. Default process.
  store::Durability durability = store::Durability::kProcess;
  /// Default auto.
  AfterReboot after_reboot = AfterReboot::kAuto;
  /// Default auto.
  XenMode xen = XenMode::kAuto;
  /// Clients stay connected when the daemon dies and is started again; false: they are
  /// disconnected. Default true; false with durability memory, which has nothing for them to come
  /// back to.
  bool keep_connections = true;
  /// Sockets are sent all of a directory in one reply, also where that is over 4,096 bytes. Default
  /// false.
  bool long_directories = false;
  /// Bytes all journal segments may have together. Default: 256 MiB or a tenth of the machine's
  /// memory, whichever is less; at least 64 MiB.
  std::uint64_t journal_budget_bytes = 256U << 20;
  /// A replicator copies the journal to other machines (journal of [replication]), so that a
  /// segment is small. Default false; true with durability quorum.
  bool journal_is_copied = false;
  /// -m: the domain the daemon runs in. Default 0.
  DomId store_domid = 0;
  /// -p: the domain that may do everything. Default 0.
  DomId control_domid = 0;
  /// -e: the remote port of the store domain's own ring, instead of what the kernel says; 0
  /// (default): ask the kernel.
  std::uint32_t own_event = 0;
  /// How long a watch event is kept for a ring that takes none (-w watch-event). Default 20 s;
  /// 0: for ever.
  std::chrono::seconds watch_event_timeout{20};
  /// How long a live update's new program may take until it serves (-w update). Default 10 s.
  std::chrono::seconds update_timeout{10};
  /// Global quota values (G).
  QuotaSettings quotas;

  /// Sentences for the log: options that no longer do anything (I2), and the like.
  std::vector<std::string> warnings;

  /// All patterns whose values stay out of history.
  [[nodiscard]] std::vector<std::string> redacted() const;
  /// The bare Git repository: <state_dir>/history.git.
  [[nodiscard]] std::string history_dir() const { return state_dir + "/history.git"; }
  /// `history_size` on a file system that says `space`: at least 64 MiB, as a day of a quiet host
  /// takes; 0: any amount.
  [[nodiscard]] std::uint64_t history_bytes(const store::Space& space) const noexcept {
    const std::uint64_t bytes = history_size.bytes(space);
    return bytes == 0 ? 0 : std::max(bytes, std::uint64_t{64} << 20U);
  }
  /// Resolves kAuto: `xen_present` is what the probe of the event-channel device found.
  [[nodiscard]] bool keep_after_reboot(bool xen_present) const noexcept;
};

}  // namespace vxs::config
