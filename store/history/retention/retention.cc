#include "store/history/retention/retention.hh"

#include <fmt/format.h>
#include <algorithm>
#include <cerrno>
#include <ranges>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/byte_size.hh"
#include "store/base/time_text.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/pin_names.hh"

namespace vxs::store {

Retention::Retention(RepositoryFiles& files, EpochSet& epochs, PackCompactor& compactor,
                     Indexer& indexer, ExpiryRules rules)
    : files_(files), epochs_(epochs), compactor_(compactor), indexer_(indexer), rules_(rules) {}

Result<void> Retention::open(AgeClock::Reading now) {
  const auto saved = VXS_TRY(AgeClock::read(files_));
  std::int64_t known_us = epochs_.head_time_us();
  std::int64_t latest_us = 0;
  for (const Epoch& epoch : epochs_.all() | std::views::reverse) {
    if (known_us == 0) known_us = epoch.dates.newest_us;
    latest_us = std::max(latest_us, epoch.dates.last_recorded_us);
  }
  clock_ = saved_clock_ =
      saved.value_or(AgeClock(known_us == 0 ? now.system_us : known_us, latest_us));
  set_time(std::move(now));
  return load_pins();
}

void Retention::set_time(AgeClock::Reading now) {
  const AgeClock::Correction correction = clock_.advance(std::move(now));
  has_corrected_dates_ |= epochs_.correct_dates(correction, clock_.now_us());
}

Result<void> Retention::save_times() {
  // A crash between the two repeats a correction, which can only delay expiry.
  VXS_TRY(epochs_.save_dates());
  has_corrected_dates_ = false;
  if (!clock_.has_news_since(saved_clock_) && !clock_.has_moved_since(saved_clock_)) return {};
  VXS_TRY(clock_.write(files_));
  saved_clock_ = clock_;
  return {};
}

std::uint64_t Retention::bytes(const Epoch& epoch) const {
  return epochs_.bytes(epoch) + indexer_.bytes(epoch.number);
}

std::uint64_t Retention::total_bytes(const Filter& filter) const {
  std::uint64_t total = 0;
  for (const Epoch& epoch : epochs_.all()) total += filter(epoch) ? bytes(epoch) : 0;
  return total;
}

Result<void> Retention::load_pins() {
  pinned_.clear();
  const auto names = VXS_TRY(files_.ref_names(std::string(kPinRefPrefix)));
  for (const std::string& name : names) {
    const ObjectId commit = VXS_TRY(files_.read_ref(pin_ref(name)));
    const EpochNumber epoch = VXS_TRY(epochs_.find(commit));
    pinned_.insert(epoch);
  }
  return {};
}

Result<void> Retention::pin(const std::string& name, const ObjectId& commit) {
  VXS_TRY(check_pin_name(name));
  const auto names = VXS_TRY(files_.ref_names(std::string(kPinRefPrefix)));
  if (std::ranges::binary_search(names, name)) {
    return rejected("pin '" + name + "' already exists", "remove it first or choose another name");
  }
  if (names.size() >= kMaxPins) {
    return rejected(
        fmt::format("cannot create pin '{}': the limit of {} pins is reached", name, kMaxPins),
        "remove a pin first");
  }
  const EpochNumber number = VXS_TRY(epochs_.find(commit));
  if (number == 0)
    return rejected("cannot pin commit " + commit.hex() +
                    ": it is not in the history or has expired");
  std::uint64_t total =
      total_bytes([&](const Epoch& epoch) { return is_pinned(epoch) || epoch.number == number; });
  if (number == epochs_.current().number || is_pinned(epochs_.current()))
    total += 2 * epoch_capacity();  // It still grows.
  if (!pinned_.contains(number) && total > rules_.max_size() / kPinnedSizeDivisor) {
    return rejected(fmt::format("cannot create pin '{}': the pinned epochs would need up to {}, "
                                "which is more than half of max-size",
                                name, format_size(total)),
                    "remove a pin or raise max-size in [history]");
  }
  VXS_TRY(files_.write_ref(pin_ref(name), commit));
  pinned_.insert(number);
  return {};
}

Result<void> Retention::unpin(const std::string& name) {
  const auto commit = VXS_TRY(is_pin_name(name) ? files_.read_ref(pin_ref(name)) : ObjectId{});
  if (commit.is_null()) return not_found("pin '" + protocol::escaped(name) + "' does not exist");
  VXS_TRY(files_.remove_ref(pin_ref(name)));
  return load_pins();
}

std::uint64_t Retention::epoch_capacity() const noexcept {
  return rules_.capacity(epochs_.current());
}

bool Retention::is_epoch_full() const {
  return rules_.is_full(epochs_.current(), bytes(epochs_.current()));
}

bool Retention::is_epoch_over() const noexcept {
  return rules_.is_over(epochs_.current(), clock_.trusted_us());
}

bool Retention::is_epoch_old(std::int64_t time_us) const noexcept {
  if (rules_.is_over(epochs_.current(), clock_.now_us())) return true;
  // The changes' own dates divide a backlog, and separate the periods of a wrong clock.
  const std::int64_t oldest_us = epochs_.current().dates.oldest_us;
  return oldest_us >= kEarliestSetClockUs &&
         (std::min(time_us, clock_.system_us()) - oldest_us >= rules_.span_us() ||
          oldest_us - std::max(time_us, clock_.system_us()) > AgeClock::kDayUs);
}

Result<void> Retention::expire(std::uint64_t incoming) {
  // An idle host saves the clock only while an expiry depends on it.
  const bool awaits_expiry =
      rules_.has_max_age() && (!epochs_.ended().empty() || !epochs_.current().dates.empty());
  if (has_corrected_dates_ || (awaits_expiry && clock_.has_news_since(saved_clock_))) {
    if (auto saved = save_times(); !saved && saved.error().code != ENOSPC) return saved;
  }
  std::vector<ExpiryRules::Candidate> ended;
  const std::uint64_t current = bytes(epochs_.current());
  std::uint64_t total = current;
  for (const Epoch& epoch : epochs_.ended()) {
    ended.push_back({epoch.number, epoch.dates, bytes(epoch), is_pinned(epoch)});
    total += ended.back().bytes;
  }
  const std::uint64_t max_size = rules_.max_size();
  if (total + compactor_.bytes() - compactor_.bytes_in_use() + incoming > max_size)
    VXS_TRY(compactor_.remove_superseded());
  std::map<LossCause, std::set<EpochNumber>> expired;
  for (const auto& [number, cause] : rules_.select(ended, current + incoming, clock_))
    expired[cause].insert(number);
  for (const LossCause cause : {LossCause::kMaxAge, LossCause::kMaxSize}) {
    if (!expired.contains(cause)) continue;
    VXS_TRY(drop(expired[cause], cause));
    total = total_bytes([](const Epoch&) { return true; });
  }
  // The index and the epochs that were set aside use a part of the limit.
  compactor_.set_size_limit(max_size - std::min(max_size, total - compactor_.bytes_in_use()));
  return {};
}

Result<void> Retention::drop(const std::set<EpochNumber>& numbers, LossCause cause) {
  // This comes first, because it makes room for the new boundary even on a full disk.
  for (const EpochNumber number : numbers) VXS_TRY(indexer_.drop_epoch(number));
  VXS_TRY(epochs_.drop(numbers, cause));
  // A pin on a boundary survives in the next epoch.
  const bool had_pins =
      std::ranges::any_of(numbers, [this](EpochNumber number) { return pinned_.contains(number); });
  return had_pins ? load_pins() : Result<void>{};
}

}  // namespace vxs::store
