// The operations and domain events of the history, and the words that stand for them in commit
// messages (docs/reference/git-format.md) and in `vxs log --op`.
//
// A later version may write other words, which are parsed as kUnknown. Therefore, make decisions
// with these enums, but display the stored word.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace vxs::store {

enum class Op : std::uint8_t {
  kNone,  ///< The empty word.
  // Changes to a node.
  kWrite,
  kCreate,
  kRm,
  kPerms,
  // The other steps of a transaction.
  kRead,
  kMkdir,
  kDirectory,
  kGetPerms,
  // Domain events.
  kIntroduced,
  kShutdown,
  kResumed,
  kUuidChanged,
  kReleased,
  kRefused,
  // Whole commits; see reader::CommitRequests.
  kSnapshot,
  kGap,
  kSplit,
  kTransaction,
  kMixed,
  kUnknown,
};

/// The values up to kSoftReset are Xen's SHUTDOWN_* codes (xen/include/public/sched.h).
enum class ShutdownReason : std::uint8_t {
  kPoweroff,
  kReboot,
  kSuspend,
  kCrash,
  kWatchdog,
  kSoftReset,
  kNotReported,  ///< The daemon could not obtain the reason from Xen.
  kUnknown,
};

/// The word for each value of `Enum` before kUnknown, in order.
template <typename Enum>
struct Vocabulary {
  std::array<std::string_view, static_cast<std::size_t>(Enum::kUnknown)> words;

  [[nodiscard]] constexpr Enum parse(std::string_view word) const noexcept {
    std::size_t index = 0;
    while (index < words.size() && words[index] != word) ++index;
    return static_cast<Enum>(index);
  }
  /// Returns "" for kUnknown.
  [[nodiscard]] constexpr std::string_view name(Enum value) const noexcept {
    return value < Enum::kUnknown ? words[static_cast<std::size_t>(value)] : std::string_view();
  }
};

inline constexpr Vocabulary<Op> kOps{
    {"",          "write",     "create",     "rm",       "perms",       "read",         "mkdir",
     "directory", "get-perms", "introduced", "shutdown", "resumed",     "uuid-changed", "released",
     "refused",   "snapshot",  "gap",        "split",    "transaction", "mixed"}};
static_assert(!kOps.words.back().empty());

inline constexpr Vocabulary<ShutdownReason> kShutdownReasons{
    {"poweroff", "reboot", "suspend", "crash", "watchdog", "soft-reset", "unknown"}};
static_assert(!kShutdownReasons.words.back().empty());

[[nodiscard]] constexpr bool is_domain_event(Op op) noexcept {
  return op >= Op::kIntroduced && op <= Op::kRefused;
}

[[nodiscard]] constexpr bool is_crash(ShutdownReason reason) noexcept {
  return reason == ShutdownReason::kCrash || reason == ShutdownReason::kWatchdog;
}

/// A `Domain-Event:` trailer, such as "shutdown crash". It refers to the trailer's text.
struct DomainEvent {
  Op op = Op::kNone;
  std::string_view word{};    ///< "shutdown"
  std::string_view detail{};  ///< "crash"

  [[nodiscard]] static constexpr DomainEvent parse(std::string_view text) noexcept {
    if (text.empty()) return {};
    const std::string_view word = text.substr(0, text.find(' '));
    text.remove_prefix(word.size());
    const Op op = kOps.parse(word);
    return {is_domain_event(op) ? op : Op::kUnknown, word, text.substr(text.empty() ? 0 : 1)};
  }
};

/// `detail` is the reason for kShutdown, and otherwise empty. For kRefused, see refusal.hh.
[[nodiscard]] inline std::string format_domain_event(Op op, std::string_view detail = {}) {
  return std::string(kOps.name(op)).append(detail.empty() ? "" : " ").append(detail);
}

}  // namespace vxs::store
