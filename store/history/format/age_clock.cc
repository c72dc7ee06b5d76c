#include "store/history/format/age_clock.hh"

#include <fmt/format.h>
#include <algorithm>
#include <cstdlib>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/clock.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {
namespace {

/// The boot ID, a line "SYSTEM UPTIME SET_BACK SET_BACK_AT", and "FROM FROM_SYSTEM SIZE WAIT" for
/// each jump.
constexpr std::string_view kAgeClockFile = "clock";
constexpr std::size_t kMaxClockJumps = 32;
constexpr std::int64_t kMaxClockStepUs = AgeClock::kDayUs + AgeClock::kToleranceUs;

}  // namespace

AgeClock::AgeClock(std::int64_t system_us, std::int64_t latest_us)
    : last_{.system_us = std::max(system_us, kEarliestSetClockUs), .boot_id = "-"} {
  if (latest_us <= last_.system_us + kToleranceUs) return;
  set_back_at_us_ = latest_us;
  set_back_us_ = latest_us - last_.system_us;
}

Result<std::optional<AgeClock>> AgeClock::read(RepositoryFiles& files) {
  const std::string text = VXS_TRY(files.read_verified_state(kAgeClockFile));
  std::string_view rest = text;
  const std::string boot_id(consume_until(rest, '\n'));
  std::vector<std::int64_t> numbers;
  for (const std::string_view word : split_words(rest)) {
    const auto number = parse_integer<std::int64_t>(word);
    if (!number || *number < 0 || *number > std::int64_t{1} << 60) return std::nullopt;
    numbers.push_back(*number);
  }
  if (numbers.empty() || numbers.size() % 4 != 0) return std::nullopt;
  AgeClock clock;
  clock.last_ = {numbers[0], numbers[1], boot_id};
  clock.set_back_us_ = numbers[2];
  clock.set_back_at_us_ = numbers[3];
  for (std::size_t i = 4; i < numbers.size(); i += 4)
    clock.jumps_.push_back({numbers[i], numbers[i + 1], numbers[i + 2], numbers[i + 3]});
  return clock;
}

Result<void> AgeClock::write(RepositoryFiles& files) const {
  std::string text = fmt::format("{}\n{} {} {} {}\n", last_.boot_id, last_.system_us,
                                 last_.uptime_us, set_back_us_, set_back_at_us_);
  for (const Jump& jump : jumps_)
    text +=
        fmt::format("{} {} {} {}\n", jump.from_us, jump.from_system_us, jump.size_us, jump.wait_us);
  return files.write_state(kAgeClockFile, text);
}

AgeClock::Correction AgeClock::advance(Reading reading) {
  // The time between two boots cannot be verified, so it counts as a step.
  const std::int64_t elapsed_us =
      reading.boot_id == last_.boot_id
          ? std::max<std::int64_t>(reading.uptime_us - last_.uptime_us, 0)
          : 0;
  last_.system_us += elapsed_us;
  const std::int64_t step_us = reading.system_us - last_.system_us;
  const std::int64_t back_us = undo_jumps(-step_us);
  for (Jump& jump : jumps_) jump.wait_us -= elapsed_us;
  std::erase_if(jumps_, [](const Jump& jump) { return jump.wait_us <= 0; });
  if (back_us > kToleranceUs) step_back(back_us);
  const Correction correction = step_us > kToleranceUs ? step_forward(step_us) : Correction{};
  last_ = std::move(reading);
  return correction;
}

AgeClock::Jump& AgeClock::start_wait() {
  if (jumps_.size() < kMaxClockJumps)
    jumps_.push_back({.from_us = now_us(), .from_system_us = system_us()});
  jumps_.back().wait_us = kDayUs;
  return jumps_.back();
}

std::int64_t AgeClock::undo_jumps(std::int64_t step_us) {
  while (step_us > kToleranceUs && !jumps_.empty()) {
    const std::int64_t undone_us = std::min(step_us, jumps_.back().size_us);
    step_us -= undone_us;
    last_.system_us -= undone_us;
    jumps_.back().size_us -= undone_us;
    if (jumps_.back().size_us <= kMaxClockStepUs) jumps_.pop_back();
  }
  return step_us;
}

void AgeClock::step_back(std::int64_t step_us) {
  // If the earlier step was a correction, only the system time shows the true age of older changes.
  if (set_back_us_ != 0 && set_back_us_ + step_us > kMaxClockStepUs) start_wait();
  if (set_back_us_ == 0) set_back_at_us_ = now_us();
  set_back_us_ += step_us;
}

AgeClock::Correction AgeClock::step_forward(std::int64_t step_us) {
  const bool is_jump = step_us > kMaxClockStepUs;
  // A night without power does not correct a clock that was set back by weeks.
  if (!is_jump && set_back_us_ > kMaxClockStepUs) return {};
  const std::int64_t undone_us = std::min(step_us, set_back_us_);
  if (is_jump) start_wait().size_us += step_us - undone_us;
  set_back_us_ -= undone_us;
  if (set_back_us_ <= kToleranceUs) set_back_us_ = 0;
  // The rest may have passed before the clock became wrong, while the host was off.
  return undone_us == 0 ? Correction{} : Correction{set_back_at_us_, step_us - undone_us};
}

AgeClock AgeClock::trusting(std::int64_t system_us) const {
  AgeClock clock = *this;
  clock.last_.system_us = system_us;
  clock.jumps_.clear();
  return clock;
}

bool AgeClock::has_news_since(const AgeClock& saved) const noexcept {
  return set_back_us_ != saved.set_back_us_ || jumps_.size() != saved.jumps_.size() ||
         std::abs(wait_us() - saved.wait_us()) >= 600 * kSecondUs ||
         (!jumps_.empty() && has_moved_since(saved));
}

bool AgeClock::has_moved_since(const AgeClock& saved) const noexcept {
  return last_.boot_id != saved.last_.boot_id ||
         std::abs(system_us() - saved.system_us()) >= 3600 * kSecondUs;
}

}  // namespace vxs::store
