// Interrupts a procedure at each of its modifications of a FaultEnv. tests/crash/README.md lists
// the procedures.
#pragma once

#include <gtest/gtest.h>

#include <cerrno>
#include <cstdint>
#include <functional>

#include "tests/support/store/fault_env.hh"

namespace vxs::store::test {

struct FaultPoint {
  enum class Kind : std::uint8_t { kKill, kPowerCut, kTotalPowerCut, kSingleError };

  [[nodiscard]] bool is_power_cut() const {
    return kind == Kind::kPowerCut || kind == Kind::kTotalPowerCut;
  }
  /// Runs `procedure` with this fault. Returns false if it made fewer than `nth` modifications. A
  /// power cut then follows the last one.
  bool interrupt(FaultEnv& disk, const std::function<void()>& procedure) const {
    disk.fail(kAnyModification, nth, ENOSPC, kind != Kind::kSingleError);
    procedure();
    const bool was_triggered = disk.fault_triggered();
    disk.clear_faults();
    if (is_power_cut()) disk.power_cut(kind == Kind::kPowerCut);
    return was_triggered;
  }

  Kind kind = Kind::kKill;
  std::uint64_t nth = 1;
};

/// Calls `attempt` for each kind of fault and each modification, until it returns false. With a
/// `stride` of 4, the kinds take turns, so that each modification gets one of them.
inline void for_each_fault(const std::function<bool(const FaultPoint&)>& attempt,
                           std::uint64_t stride = 1) {
  using enum FaultPoint::Kind;
  for (const auto kind : {kKill, kPowerCut, kTotalPowerCut, kSingleError}) {
    FaultPoint fault{kind, 1 + static_cast<std::uint64_t>(kind) % stride};
    for (; !testing::Test::HasFailure(); fault.nth += stride) {
      SCOPED_TRACE(testing::Message() << "fault " << static_cast<int>(kind) << " at " << fault.nth);
      if (!attempt(fault)) break;
    }
  }
}

}  // namespace vxs::store::test
