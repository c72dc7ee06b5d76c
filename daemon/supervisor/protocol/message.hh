// The protocol between the supervisor and the daemon, version 3.
//
// The two processes share a SOCK_SEQPACKET socket pair. The role (role.hh) includes the number
// of the daemon's end. Each message is one packet that consists of a PacketHeader (channel.cc) in
// host byte order, a name and, for some types, a descriptor (SCM_RIGHTS). Later versions may append
// data after the name and add message types. Receivers ignore both.
//
// Normal operation:
//
//   Supervisor                                    Daemon
//   HELLO    version, pid, watchdog timeout -->
//   KEPT     name, fd (one per descriptor)  -->
//   START    start count, last wait status  -->
//                                           <--   KEEP     name, fd
//                                           <--   READY
//   ACCEPTED client-<n>, fd                 -->
//                                           <--   RELEASE  name
//                                           <--   ALIVE    (heartbeat after READY, and during
//                                                           waits at start-up)
//                                           <--   STOPPING (no restart unless it is killed)
//
// The unprivileged daemon makes each request for a privileged operation on a new channel, so that
// it need not handle other messages while it waits:
//
//   Daemon                                        Supervisor
//   REQUEST  fd of the channel              -->   Reads the request from that channel.
//                                           <--   SUCCEEDED or FAILED, on that channel
//
// In a hot swap, the supervisor executes another program (handover.hh):
//
//   Daemon                                        Supervisor
//   HOLD                                    -->   Stops accepting clients.
//                                           <--   FD_NUMBER name, number (one per descriptor)
//                                           <--   HELD
//   HANDOVER fd of the plan                 -->
//   Exits with any status.                        Executes the program.
//
// If the exec fails, or the daemon exits before HANDOVER, the daemon is restarted as after a crash.
//
// In a live update, the supervisor starts a new daemon binary:
//
//   Daemon                                        Supervisor
//   KEEP     "update", fd of the marker     -->
//   ARGUMENT text (one per argument)        -->
//   EXEC     fd of the binary, timeout      -->   Holds both binaries open.
//   Exits with any status.                        Starts the new binary.
//   New daemon                              <--   HELLO, KEPT, START with kUpdateTrial
//   TAKEN_OVER                              -->   The state is verified and may now be modified.
//   READY                                   -->   Closes the old binary.
//
// Any further message from the old daemon after EXEC cancels the update. If the new daemon exits
// before READY, or misses the timeout and is killed with SIGKILL, the old binary is restarted on
// the current state with kUpdateFailed. Without kSameFormats the old binary cannot read the new
// daemon's state, so rollback is possible only until TAKEN_OVER. The supervisor processes all of a
// daemon's messages before handling its exit, so the messages that it received determine which
// binary continues.
//
// After a live update, the supervisor re-executes itself if its own binary has been replaced:
//
//   Daemon                                        Supervisor
//   REEXEC   fd of a new channel            -->   Executes the new binary with the same pid and
//                                                 descriptors, and sends HELLO on the new channel.
//
// The new supervisor finds its end of the channel in its role and sends only
// HELLO. The daemon sends KEEP for each of its descriptors, ARGUMENT and EXEC with
// kAlreadyRunningFlag to identify its binary, and READY.
//
// In a transfer (transfer.hh), a new supervisor connects to the old one and replaces it:
//
//   Old supervisor                                New supervisor
//   Kills its daemon and waits for its exit.
//   KEPT     name, fd (one per descriptor)  -->
//   ARGUMENT text (one per argument)        -->
//   START                                   -->   Stores the descriptors in the service manager.
//   Exits with status 0.                    <--   TAKEN_OVER, and starts a daemon.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/base/descriptor.hh"

namespace vxs::supervisor {

inline constexpr std::uint16_t kProtocolVersion = 3;
/// The daemon's exit status to request a restart (EX_TEMPFAIL). The supervisor restarts it at once
/// and does not count a crash. After ten such exits in quick succession, each restart waits 100 ms,
/// and an exit before READY counts as a crash.
inline constexpr int kPlannedRestartExitCode = 75;

/// Maximum length of a descriptor name in bytes. systemd allows 255.
inline constexpr std::size_t kMaxNameSize = 128;
/// The supervisor accepts clients on every listening socket whose name has this prefix.
inline constexpr std::string_view kListenPrefix = "listen";
/// The supervisor names each accepted connection with this prefix followed by a number that is
/// unique since boot.
inline constexpr std::string_view kClientPrefix = "client-";

/// Names the descriptor that holds the active configuration, for use after a crash. If the
/// supervisor receives SIGHUP while the daemon repeatedly fails to start, it releases this
/// descriptor, because the administrator has probably corrected the configuration file.
inline constexpr std::string_view kConfigurationName = "configuration";

enum class MessageType : std::uint16_t {
  // Supervisor to daemon.
  /// `value` is the supervisor's pid. `extra` is the watchdog timeout in microseconds, or 0 if the
  /// watchdog is disabled. `flags` may contain kManagedFlag.
  kHello = 1,
  kKept = 2,  ///< Carries the name and a copy of one kept descriptor.
  /// `value` is the number of daemons that this supervisor has started, including this one. `extra`
  /// is the wait status of the previous daemon, or 0 if there was none.
  kStart = 3,
  kAccepted = 4,  ///< Carries the name and descriptor of a new connection.
  kFdNumber = 5,  ///< `value` is the supervisor's descriptor number for `name`.
  kHeld = 6,      ///< Confirms HOLD. All FD_NUMBER and ACCEPTED messages have been sent.

  // Daemon to supervisor.
  /// The daemon is serving requests. `value` is the maximum number of concurrent clients, or 0 for
  /// no limit.
  kReady = 16,
  kAlive = 17,     ///< Heartbeat from the event loop.
  kKeep = 18,      ///< Carries a name and a descriptor to keep. Replaces any existing entry.
  kRelease = 19,   ///< Closes the descriptor called `name`. Unknown names are ignored.
  kStopping = 20,  ///< Clean shutdown. The daemon is restarted only if it is killed.
  /// The previous daemon's crash has been attributed to a client and cannot repeat indefinitely.
  /// Resets the back-off.
  kCrashAttributed = 21,
  kRequest = 22,  ///< Carries one end of a new channel that holds one of the requests below.

  // Daemon to supervisor, for a live update.
  /// Carries the descriptor of an executable, whose command line is given by the preceding ARGUMENT
  /// messages. `value` is the start-up timeout in microseconds. `flags` may contain
  /// kAlreadyRunningFlag or kSameFormats.
  kExec = 32,
  kTakenOver = 33,  ///< The new binary is about to modify the state.
  kArgument = 34,   ///< `name` is one argument of up to kMaxArgumentSize bytes, without NULs.

  // Daemon to supervisor, for a hot swap or a supervisor re-exec.
  kHold = 40,      ///< Stops accepting clients, or resumes if `value` is 0.
  kHandover = 41,  ///< Carries a memfd that contains a HandoverPlan.
  kReexec = 42,    ///< Carries the channel to use after the re-exec.

  // Requests for privileged operations. In the first five, `name` is a path, and the descriptor is
  // the daemon's permit (permit.hh).
  kOpenProgram =
      48,        ///< Opens any executable file for reading. Fails with ENOEXEC for other files.
  kAppend = 49,  ///< Calls logging::open_trace_file(). `value` is the size limit.
  /// Binds a new socket, and returns the device and inode of its file in `value` and `extra`.
  /// Returns no descriptor if the request's `value` and `extra` still identify the file.
  kListen = 50,
  kLock = 51,         ///< Creates and locks a file, or a directory if the path ends in a slash.
  kLockJournal = 52,  ///< Creates and locks the journal directory.
  /// Carries an executable, and `name` is its argv[0]. A KEPT with its standard input follows. The
  /// reply's `value` is the pid. The process is killed when the daemon shuts the channel down.
  kSpawn = 53,
  /// Returns a memfd with the files that the daemon's command line selects, as encoded by
  /// config::encode_config_files().
  kReadConfiguration = 54,
  /// Fails with ENOEXEC if the supervisor could load neither the running nor the installed version
  /// after the daemon's exit.
  kCheckRestart = 55,

  // Replies to those requests.
  kSucceeded = 64,
  kFailed = 65,  ///< `value` is an errno value or 0, and `name` is the message.
  kExited = 66,  ///< `value` is the wait status of the spawned process.
};

/// Limits on the length of one argument in bytes, and on the number of arguments per EXEC.
inline constexpr std::size_t kMaxArgumentSize = 4064;
inline constexpr std::size_t kMaxArguments = 256;

/// START flag: the daemon is the new binary of a live update.
inline constexpr std::uint16_t kUpdateTrial = 1;
/// START flag: the live update that this binary initiated has failed. `extra` is the wait status of
/// the new binary.
inline constexpr std::uint16_t kUpdateFailed = 2;
/// START flag, set together with kUpdateFailed: the new binary was not ready in time.
inline constexpr std::uint16_t kUpdateTimedOut = 4;
/// EXEC flag: the binary is the one that is already running. Use it for future restarts.
inline constexpr std::uint16_t kAlreadyRunningFlag = 1;
/// EXEC flag: the old binary can read the state that the new one writes.
inline constexpr std::uint16_t kSameFormats = 4;
/// Name of the descriptor attached to EXEC. This name and the next two are used only in transit;
/// the supervisor does not keep descriptors under them.
inline constexpr std::string_view kProgramName = "program";
/// Name of the descriptor attached to HANDOVER.
inline constexpr std::string_view kHandoverName = "hand-over";
/// Name of the descriptor attached to REEXEC.
inline constexpr std::string_view kReexecName = "reexec";

/// HELLO flag: a service manager restarts both processes if the supervisor exits.
inline constexpr std::uint16_t kManagedFlag = 1;

struct Message {
  MessageType type{};
  std::uint16_t flags = 0;
  std::uint64_t value = 0;
  std::uint64_t extra = 0;
  std::string name{};
  Descriptor fd{};                           ///< Set only in received messages. Close-on-exec.
  std::uint16_t version = kProtocolVersion;  ///< The sender's version. Ignored when sending.
};

/// A kept descriptor and its name.
struct KeptDescriptor {
  std::string name;
  Descriptor fd;
};

/// A valid name consists of 1 to kMaxNameSize letters, digits, '.', '_' and '-'. systemd forbids
/// ':' and control characters.
[[nodiscard]] bool is_valid_name(std::string_view name) noexcept;

/// Returns "client-<n>". The session area identifies a connection's descriptor by n.
[[nodiscard]] std::string client_name(std::uint64_t n);
/// The inverse of client_name(). Returns nullopt for any other name.
[[nodiscard]] std::optional<std::uint64_t> client_number(std::string_view name) noexcept;

/// Returns true if messages of this type have a descriptor attached.
[[nodiscard]] bool carries_descriptor(MessageType type) noexcept;

/// Returns true if the process exited with status kPlannedRestartExitCode.
[[nodiscard]] bool is_planned_restart(int wait_status) noexcept;
/// Returns true if the process exited with status 127, as after a failure of exec or of the dynamic
/// loader.
[[nodiscard]] bool is_load_failure(int wait_status) noexcept;
/// Formats a wait status, for example as "exit status 1" or "signal 9".
[[nodiscard]] std::string describe_status(int wait_status);

}  // namespace vxs::supervisor
