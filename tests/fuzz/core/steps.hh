// Interprets a fuzzer's input as a sequence of steps on a Host.
//
// An input is a sequence of blocks of kStepBytes. The first selects a theme, the second configures
// the host, and each of the others is one step. Every choice in a step takes one byte, so that a
// mutation changes one choice.
#pragma once

#include <cstddef>
#include <functional>
#include <span>

namespace vxs::fuzz {

class Host;

inline constexpr std::size_t kStepBytes = 16;
inline constexpr std::size_t kHeaderBlocks = 2;
/// Later steps are ignored.
inline constexpr std::size_t kMaxSteps = 96;

/// Lets the daemon finish its work, and checks its state before and after a restart.
void check_final_state(Host& host);

/// Runs the steps, and aborts if an invariant is violated. Calls `finish` after the last one, while
/// the daemon may still be in the middle of its work.
void run_steps(std::span<const unsigned char> input,
               const std::function<void(Host&)>& finish = check_final_state);

}  // namespace vxs::fuzz
