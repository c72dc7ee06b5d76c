// How the epochs and the pins of a repository are called (docs/git-layout.md), the stretches of
// their packs, and what each line has of the size.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::store {

/// The rollup branches. Their pack groups are named "<branch> <seq>".
inline constexpr std::string_view kMinuteRollup = "rollup/1m";
inline constexpr std::string_view kHourRollup = "rollup/1h";

inline constexpr std::string_view kEpochs = "refs/epochs/";
inline constexpr std::string_view kEpoch = "epoch ";
/// Of the newest part of an epoch, once the rest has gone.
inline constexpr std::string_view kCopy = " copy";

/// This part of the size stays free for packs that are joined, or wait for their removal.
inline constexpr std::uint64_t kReservePart = 8;
/// When `minutes` and `hours` have these parts, their older halves go. Until nothing stands on it
/// there are both, so that they take up to a fifth and a tenth.
inline constexpr std::uint64_t kMinutesPart = 7;
inline constexpr std::uint64_t kHoursPart = 16;

[[nodiscard]] inline std::string epoch_ref(Seq seq) {
  return std::string(kEpochs) + std::to_string(seq);
}
[[nodiscard]] inline std::string epoch_stretch(Seq seq) {
  return std::string(kEpoch) + std::to_string(seq);
}
[[nodiscard]] inline std::string copy_stretch(Seq seq) {
  return epoch_stretch(seq) + std::string(kCopy);
}

inline constexpr std::string_view kPins = "refs/pinned/";
inline constexpr std::string_view kPin = "pinned ";
/// The prefix of the pins that are made automatically when a VM crashes.
inline constexpr std::string_view kCrashPin = "crash-";

[[nodiscard]] inline std::string pin_ref(std::string_view name) {
  return std::string(kPins) + std::string(name);
}
/// Of a pin that has commits of its own.
[[nodiscard]] inline std::string pin_stretch(std::string_view name) {
  return std::string(kPin) + std::string(name);
}

}  // namespace vxs::store
