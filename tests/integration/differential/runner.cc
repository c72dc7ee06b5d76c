#include "tests/integration/differential/runner.hh"

#include <algorithm>
#include <utility>

#include "tests/integration/differential/intended.hh"
#include "tests/integration/differential/servers.hh"

namespace vxs::differential {
namespace {

using std::chrono::steady_clock;

constexpr size_t kMaxTranscriptSteps = 60;

NextStep replay_steps(const std::vector<Step>& steps, size_t& position) {
  return [&steps, &position](const StepFilter&) -> std::optional<Step> {
    if (position == steps.size()) return std::nullopt;
    return steps[position++];
  };
}

void record_outcome(const Step& step, const Observation& observation, RunResult& result) {
  const std::string outcome = observation.reply.is_error() ? observation.reply.error() : "OK";
  ++result.outcomes[name_of(step) + " " + outcome];
  for (const auto& events : observation.events) result.events += events.size();
}

// 4.20 does not limit dom0's paths (C5). These steps are skipped here rather than in the generator,
// so that a seed produces the same run with either version.
bool creates_overlong_path(const Step& step) {
  return !is_reference_4_17() && !is_guest(step.client) &&
         (step.type == support::kWrite || step.type == support::kMkdir) &&
         first_argument(step.payload).size() > 3072;
}

// Executes one step and repairs any intended difference. Returns false on an unexpected difference.
bool advance(Lockstep& pair, const DaemonPair& daemons, const Step& step, RunResult& result) {
  result.steps.push_back(step);
  const auto difference = pair.run(step);
  record_outcome(step, pair.last_observation(), result);
  if (!difference) return true;
  const IntendedDifference* entry =
      daemons.allow_intended ? find_intended_difference(*difference) : nullptr;
  if (entry == nullptr) {
    result.difference = *difference;
    return false;
  }
  ++result.intended_counts[std::string(entry->item) + ": " + std::string(entry->description)];
  if (entry->repair != nullptr) entry->repair(pair, *difference);
  return true;
}

}  // namespace

RunResult run(const DaemonPair& daemons, const NextStep& next) {
  Lockstep pair(daemons.reference, daemons.subject);
  StepFilter filter;
  filter.set_guest_state(pair.guest_state());
  RunResult result;
  while (const auto step = next(filter)) {
    if (!filter.admits(*step) || creates_overlong_path(*step)) continue;
    if (!advance(pair, daemons, *step, result)) break;
    filter.record_step(*step, !pair.last_observation().reply.is_error());
    filter.set_guest_state(pair.guest_state());
  }
  return result;
}

RunResult run_random(const DaemonPair& daemons, uint64_t seed, size_t count, Workload workload) {
  Generator generator(seed, workload);
  const std::vector<Step> setup = generator.setup_steps();
  size_t position = 0;
  return run(daemons, [&](const StepFilter& filter) -> std::optional<Step> {
    const size_t index = position++;
    if (index < setup.size()) return setup[index];
    if (index >= setup.size() + count) return std::nullopt;
    return generator.next(filter);
  });
}

RunResult run_steps(const DaemonPair& daemons, const std::vector<Step>& steps) {
  size_t position = 0;
  return run(daemons, replay_steps(steps, position));
}

std::vector<Step> shrink(std::vector<Step> failing, const StillFails& still_fails,
                         std::chrono::seconds budget) {
  const auto deadline = steady_clock::now() + budget;
  std::vector<Step> best = std::move(failing);
  for (size_t chunk = std::max<size_t>(best.size() / 2, 1); steady_clock::now() < deadline;) {
    bool made_progress = false;
    // Start at the front, because early steps are the least likely to matter.
    for (size_t offset = 0; offset < best.size() && steady_clock::now() < deadline;) {
      std::vector<Step> candidate = best;
      const auto first = candidate.begin() + static_cast<std::ptrdiff_t>(offset);
      candidate.erase(first,
                      first + static_cast<std::ptrdiff_t>(std::min(chunk, best.size() - offset)));
      if (auto smaller = still_fails(candidate)) {
        best = *std::move(smaller);
        made_progress = true;
      } else {
        offset += chunk;
      }
    }
    if (chunk == 1 && !made_progress) break;
    chunk = std::max<size_t>(chunk / 2, 1);
  }
  return best;
}

std::vector<Step> shrink(const DaemonPair& daemons, const RunResult& failed,
                         std::chrono::seconds budget) {
  const std::string signature = failed.difference->signature();
  const StillFails still_fails =
      [&](const std::vector<Step>& steps) -> std::optional<std::vector<Step>> {
    RunResult rerun = run_steps(daemons, steps);
    if (!rerun.difference || rerun.difference->signature() != signature) return std::nullopt;
    return std::move(rerun.steps);
  };
  return shrink(failed.steps, still_fails, budget);
}

std::string transcript(const DaemonPair& daemons, const std::vector<Step>& steps) {
  Lockstep pair(daemons.reference, daemons.subject);
  std::string text;
  const size_t first_shown = steps.size() - std::min(steps.size(), kMaxTranscriptSteps);
  for (size_t i = 0; i < steps.size(); ++i) {
    if (i == first_shown) text.clear();
    const auto difference = pair.run(steps[i]);
    const std::string number = std::to_string(i + 1) + ". ";
    if (!difference) {
      text += number + describe(steps[i]) + " -> " + format_reply(pair.last_observation()) + "\n";
      continue;
    }
    text += number + difference->text() + "\n";
    const IntendedDifference* entry =
        daemons.allow_intended ? find_intended_difference(*difference) : nullptr;
    if (entry == nullptr) break;
    text += "    intended: " + std::string(entry->item) + "\n";
    if (entry->repair != nullptr) entry->repair(pair, *difference);
  }
  return text;
}

}  // namespace vxs::differential
