// What supervisor and daemon say to each other: the protocol, version 2.
//
// The two share a SOCK_SEQPACKET pair; the daemon finds its end in the environment variable
// VXENSTORED_SUPERVISOR_FD. One message is one packet: a Head in the byte order of the machine, the
// name, and with some a descriptor (SCM_RIGHTS). A later version may put bytes behind the name and
// may add types; a receiver skips both.
//
//   supervisor                                    daemon
//   HELLO  version, pid, interval of ALIVE  -->
//   KEPT   name, descriptor   (each one)    -->
//   START  how often, how the last one died -->
//                                           <--   KEEP     name, descriptor
//                                           <--   READY
//   ACCEPTED client-<n>, descriptor         -->
//                                           <--   RELEASE  name
//                                           <--   ALIVE    (within the interval from READY on, and
//                                                           while a start waits for others)
//                                           <--   STOPPING (its end is final, unless it is killed)
//
// Hot swap: the supervisor becomes another program (hand_over.hh).
//
//   daemon                                        supervisor
//   HOLD                                    -->   accepts nobody from here on
//                                           <--   NUMBER name, its descriptor here   (each one)
//                                           <--   HELD
//   HAND_OVER  descriptor of the order      -->
//   (ends, whatever its status)                   becomes the program; if it cannot, or the daemon
//                                                 ends before, starts a daemon as after a kill
//
// Live update: another program follows a daemon; if it is not ready in time, the daemon's own
// program is started again.
//
//   daemon                                        supervisor
//   KEEP     update, what the new one needs -->
//   ARGUMENT word (each one)                -->
//   EXEC     descriptor, patience           -->   holds both programs from now on
//   (ends, whatever its status)                   starts the new one; if the daemon says anything
//                                                 more instead of ending, that is off
//   new one                                 <--   as above, START with kUpdateTrial
//   TAKEN_OVER                              -->   the state is reproduced, and changed from here on
//   READY                                   -->   lets go of the old program
//
// After that the supervisor becomes the program that a package put in its place, if one did:
//
//   RENEW      descriptor of a channel      -->   keeps all it has, and says HELLO there as the
//                                                 new program, with the pid of the old one
//
// If the new one ends before READY, or does not say it in time (SIGKILL then), the old one is
// started on what is there: START with kUpdateFailed. Where EXEC had no kSameFormats the old one
// cannot read what the new one writes, and is let go at TAKEN_OVER. What the new one sent is
// carried out before its end is looked at: so it is the supervisor's receipt that decides which of
// the two goes on.
//
// A supervisor that goes on for one that died or was renewed (VXENSTORED_SUPERVISOR_ADOPT names its
// end then) says HELLO only; the daemon answers with KEEP for all it has, with ARGUMENTs
// and EXEC with kInUse for the program that it is, and READY.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/host/process/descriptor.hh"

namespace vxs::supervisor {

inline constexpr std::uint16_t kProtocolVersion = 2;
inline constexpr const char* kChannelVariable = "VXENSTORED_SUPERVISOR_FD";
/// A daemon's exit status when its journal lost records that no client was told of. The supervisor
/// starts it again as after a kill, even if no daemon was ever ready.
inline constexpr int kJournalFailed = 74;
inline constexpr const char* kAdoptVariable = "VXENSTORED_SUPERVISOR_ADOPT";

/// Bytes of a descriptor's name. systemd takes 255.
inline constexpr std::size_t kNameMax = 128;
/// The supervisor accepts on every descriptor that listens and whose name begins so.
inline constexpr std::string_view kListenPrefix = "listen";
/// Names the supervisor gives to what it accepted: the prefix and a number that no other
/// connection since the boot has had.
inline constexpr std::string_view kClientPrefix = "client-";

/// The daemon's configuration, for its successor after a death. The supervisor forgets it at a
/// SIGHUP that comes while each start fails, because the operator has probably mended the file.
inline constexpr std::string_view kConfigurationName = "configuration";

enum class MessageType : std::uint16_t {
  // To the daemon.
  kHello = 1,     ///< value: the supervisor's pid; more: microseconds within which an ALIVE is due
                  ///< (0: none is); flags: kManaged
  kKept = 2,      ///< name, descriptor
  kStart = 3,     ///< value: starts by this supervisor, this one included; more: the wait status of
                  ///< the daemon before (0: there was none)
  kAccepted = 4,  ///< name, descriptor
  kNumber = 5,    ///< name; value: the number of the kept descriptor here
  kHeld = 6,      ///< all NUMBERs were sent, and all ACCEPTEDs
  // To the supervisor.
  kReady = 16,     ///< requests are answered; value: so many clients at most are to be accepted at
                   ///< once (0: any number)
  kAlive = 17,     ///< the main loop runs
  kKeep = 18,      ///< name, descriptor; a kept one of the same name is replaced
  kRelease = 19,   ///< name; one that is not kept is nothing
  kStopping = 20,  ///< an orderly end: another is started only if this one is killed
  // To the supervisor: live update.
  kExec = 32,       ///< name, descriptor of a program file; the ARGUMENTs before it are its command
                    ///< line. value: microseconds until it has to have taken over; flags: below
  kTakenOver = 33,  ///< of a new program: it changes the state from here on
  kArgument = 34,   ///< name: one word, any bytes but NUL, at most kArgumentMax of them
  // To the supervisor: hot swap.
  kHold = 40,      ///< value 0: accept again
  kHandOver = 41,  ///< name, descriptor
  kRenew = 42,     ///< name, descriptor
};

/// Bytes of an ARGUMENT's word. Words per EXEC: kArgumentsMax.
inline constexpr std::size_t kArgumentMax = 4064;
inline constexpr std::size_t kArgumentsMax = 256;

/// START: this is the new program of a live update.
inline constexpr std::uint16_t kUpdateTrial = 1;
/// START: the live update that this program began has failed; `more` is how the new one ended.
inline constexpr std::uint16_t kUpdateFailed = 2;
/// START, with kUpdateFailed: because it was not ready in time.
inline constexpr std::uint16_t kUpdateTimedOut = 4;
/// EXEC: the program that runs already; use it for the next starts.
inline constexpr std::uint16_t kInUse = 1;
/// EXEC: what the new program writes the old one can read.
inline constexpr std::uint16_t kSameFormats = 4;
/// The name EXEC's descriptor has on its way; it is not kept under it.
inline constexpr std::string_view kProgramName = "program";
/// The name HAND_OVER's descriptor has on its way.
inline constexpr std::string_view kOrderName = "hand-over";
/// The name RENEW's descriptor has on its way.
inline constexpr std::string_view kRenewalName = "renewal";

/// HELLO: a service manager starts another supervisor, and a new daemon, if this one dies.
inline constexpr std::uint16_t kManaged = 1;

struct Message {
  MessageType type{};
  std::uint16_t flags = 0;
  std::uint64_t value = 0;
  std::uint64_t more = 0;
  std::string name{};
  process::Descriptor fd{};                  ///< received ones only; close-on-exec
  std::uint16_t version = kProtocolVersion;  ///< the sender's; ignored when sending
};

/// A descriptor with the name under which it is kept.
struct KeptDescriptor {
  std::string name;
  process::Descriptor fd;
};

/// 1 to kNameMax letters, digits, '.', '_' and '-' (systemd forbids ':' and control characters).
[[nodiscard]] bool is_valid_name(std::string_view name) noexcept;

/// "client-<n>". The session area knows a connection's descriptor by its n.
[[nodiscard]] std::string client_name(std::uint64_t n);
/// The n of such a name; nothing if it is of another kind.
[[nodiscard]] std::optional<std::uint64_t> client_number(std::string_view name) noexcept;

/// True for the types that come with a descriptor.
[[nodiscard]] bool carries_descriptor(MessageType type) noexcept;

/// kJournalFailed, of a wait status.
[[nodiscard]] bool is_journal_failure(int wait_status) noexcept;
/// "exit status 1", "signal 9": what a wait status says.
[[nodiscard]] std::string describe_status(int wait_status);

}  // namespace vxs::supervisor
