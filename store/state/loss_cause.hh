// The reasons why a period can be missing from the history, and their stored forms
// (docs/reference/git-format.md, "Missing periods").
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace vxs::store {

enum class LossCause : std::uint8_t {
  kUnknown,
  kMaxSize,
  kMaxAge,
  kRedaction,
  kDamage,
  kLowDiskSpace,
  kDisabled,
  kUncleanShutdown,  ///< A power cut, a crash of the host, or a shutdown with a full disk.
  kJournalLost,      ///< Without a reboot.
  kLag,
  kCrash,
  kImport,
  kOtherLeader,
  kEtcdLoss,  ///< `vxs pool recover --accept-loss`
  kReplaced,  ///< The repository was moved aside, deleted, or replaced with an older copy.
  kOtherState,
  kReport,     ///< `vxs report` left the period out, or its original already lacked it.
  kNotCopied,  ///< A copy has not fetched the period yet, or has no space for it.
};

enum class LossKind : std::uint8_t {
  kExpiry,   ///< Recorded changes have reached a limit.
  kRemoval,  ///< Recorded changes were removed for another reason.
  kExpectedGap,
  kUnexpectedGap,
};

/// Both strings are stored, so they must not change.
struct LossInfo {
  LossKind kind;
  std::string_view name;
  std::string_view reason;  ///< For `Reason:` trailers and messages.
};

/// In the order of LossCause.
inline constexpr auto kLossInfo = std::to_array<LossInfo>({
    {LossKind::kUnexpectedGap, "unknown", "unknown reason"},
    {LossKind::kExpiry, "max-size", "max-size was reached"},
    {LossKind::kExpiry, "max-age", "older than max-age"},
    {LossKind::kRemoval, "redaction", "deleted by vxs redact"},
    {LossKind::kRemoval, "damage", "the repository was damaged"},
    {LossKind::kUnexpectedGap, "low-disk-space", "low disk space"},
    {LossKind::kExpectedGap, "disabled", "history was disabled"},
    {LossKind::kUnexpectedGap, "unclean-shutdown", "no clean shutdown was recorded"},
    {LossKind::kUnexpectedGap, "journal-lost", "journal and checkpoints were lost"},
    {LossKind::kUnexpectedGap, "lag", "records are no longer in the journal"},
    {LossKind::kUnexpectedGap, "crash", "the history process crashed on these records"},
    {LossKind::kExpectedGap, "import", "state imported from another Xenstore daemon"},
    {LossKind::kExpectedGap, "other-leader", "this host was not the leader"},
    {LossKind::kExpectedGap, "etcd-loss", "the store was recovered after data loss in etcd"},
    {LossKind::kUnexpectedGap, "replaced", "the repository was removed or replaced"},
    {LossKind::kUnexpectedGap, "other-state", "the repository held the history of another state"},
    {LossKind::kRemoval, "report", "not in this report"},
    {LossKind::kRemoval, "not-copied", "not in this copy"},
});
static_assert(kLossInfo.size() == static_cast<std::size_t>(LossCause::kNotCopied) + 1);

// A `Reason:` can combine one of these with the reason of a cause, separated by "; ".
inline constexpr std::string_view kRebootReason = "host rebooted";
inline constexpr std::string_view kRestoreReason = "state restored from the history";
inline constexpr std::string_view kFirstResetReason = "earlier history is unavailable";

[[nodiscard]] constexpr const LossInfo& loss_info(LossCause cause) {
  return kLossInfo.at(static_cast<std::size_t>(cause));
}

/// Returns true if this cause removes epochs, and thus leaves a boundary.
[[nodiscard]] constexpr bool removes_epochs(LossCause cause) {
  return loss_info(cause).kind == LossKind::kExpiry || loss_info(cause).kind == LossKind::kRemoval;
}

/// Returns the cause with this name, or kUnknown.
[[nodiscard]] constexpr LossCause parse_loss_cause(std::string_view name) {
  const auto* const found = std::ranges::find(kLossInfo, name, &LossInfo::name);
  return found == kLossInfo.end() ? LossCause::kUnknown
                                  : static_cast<LossCause>(found - kLossInfo.begin());
}

/// Returns the cause that a `Reason:` trailer names, or kUnknown.
[[nodiscard]] constexpr LossCause cause_of_reason(std::string_view reason) {
  if (reason == "not enough disk space for these changes")
    return LossCause::kLowDiskSpace;  // 0.3.0
  for (const LossInfo& info : kLossInfo) {
    if (reason.starts_with(info.reason) || reason.ends_with(info.reason))
      return parse_loss_cause(info.name);
  }
  return LossCause::kUnknown;
}

/// Returns true if a gap commit with this reason hides a reset: the host rebooted during the gap,
/// so a node or domain after it is unrelated to one with the same name before it.
[[nodiscard]] constexpr bool gap_hides_reset(std::string_view reason, std::string_view boot_id,
                                             std::string_view previous_boot_id) {
  return boot_id != previous_boot_id && !reason.ends_with(kRestoreReason) &&
         cause_of_reason(reason) != LossCause::kOtherLeader &&
         cause_of_reason(reason) != LossCause::kEtcdLoss;
}

}  // namespace vxs::store
