// Ref and pack group names for epochs, rollups and pins (docs/reference/git-format.md), and the
// fractions of the size limit that are allotted to the rollups.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::store {

/// The rollup branches. Their pack groups are named "<branch> <seq>".
inline constexpr std::string_view kMinuteRollup = "rollup/1m";
inline constexpr std::string_view kHourRollup = "rollup/1h";

inline constexpr std::string_view kEpochRefPrefix = "refs/epochs/";
inline constexpr std::string_view kEpochGroupPrefix = "epoch ";
/// Suffix of the pack group that holds the retained commits of a truncated epoch.
inline constexpr std::string_view kCopyGroupSuffix = " copy";

/// The size limit divided by this is reserved for compaction and for packs that await deletion.
inline constexpr std::uint64_t kReserveDivisor = 8;
/// A rollup branch loses its older half when it reaches the size limit divided by these values. The
/// old and trimmed branches coexist until nothing depends on the old one, so `rollup/1m` can use up
/// to a fifth of the limit and `rollup/1h` up to a tenth.
inline constexpr std::uint64_t kMinuteRollupDivisor = 7;
inline constexpr std::uint64_t kHourRollupDivisor = 16;

[[nodiscard]] inline std::string epoch_ref(Seq seq) {
  return std::string(kEpochRefPrefix) + std::to_string(seq);
}
[[nodiscard]] inline std::string epoch_pack_group(Seq seq) {
  return std::string(kEpochGroupPrefix) + std::to_string(seq);
}
[[nodiscard]] inline std::string copy_pack_group(Seq seq) {
  return epoch_pack_group(seq) + std::string(kCopyGroupSuffix);
}

inline constexpr std::string_view kPinRefPrefix = "refs/pinned/";
inline constexpr std::string_view kPinGroupPrefix = "pinned ";
/// The prefix of the pins that are made automatically when a VM crashes.
inline constexpr std::string_view kCrashPinPrefix = "crash-";

[[nodiscard]] inline std::string pin_ref(std::string_view name) {
  return std::string(kPinRefPrefix) + std::string(name);
}
/// Returns the pack group of a pin whose commits have been copied.
[[nodiscard]] inline std::string pin_pack_group(std::string_view name) {
  return std::string(kPinGroupPrefix) + std::string(name);
}

}  // namespace vxs::store
