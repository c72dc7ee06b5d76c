#include "store/history/retention/retention.hh"

#include <fmt/format.h>
#include <algorithm>
#include <limits>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/byte_size.hh"
#include "store/base/time_text.hh"
#include "store/history/format/pin_names.hh"

namespace vxs::store {

namespace {

/// Also applies without a size limit, because damage, secrets and low disk space cost whole epochs.
constexpr std::uint64_t kMaxEpochCapacity = 256U << 20U;
constexpr std::uint64_t kMinEpochCapacity = 16U << 10U;

/// Returns true if the clock was set back by more than a day. Either time may be the wrong one.
bool starts_in_future(const Epoch& epoch, std::int64_t now_us) noexcept {
  return epoch.start.time_us - now_us > 86'400 * kSecondUs;
}

}  // namespace

Retention::Retention(RepositoryFiles& files, EpochSet& epochs, PackCompactor& compactor,
                     Indexer& indexer, std::vector<std::string>& warnings, Limits limits)
    : files_(files),
      epochs_(epochs),
      compactor_(compactor),
      indexer_(indexer),
      warnings_(warnings),
      limits_(std::move(limits)),
      max_size_(limits_.max_size == 0 ? std::numeric_limits<std::uint64_t>::max()
                                      : limits_.max_size),
      available_(max_size_) {}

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
  if (!pinned_.contains(number) && total > max_size_ / kPinnedSizeDivisor) {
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
  // Copies of a large tree should take at most a quarter of the space, unless that would leave too
  // few epochs. In any case, they must not multiply the disk writes by more than five.
  const std::uint64_t tree = epochs_.current().tree_bytes;
  return std::max(
      std::clamp(available_ / kEpochsPerSizeLimit, kMinEpochCapacity, kMaxEpochCapacity),
      std::clamp(available_ / 8, tree / 4, 3 * tree));
}

bool Retention::is_epoch_full() const {
  return bytes(epochs_.current()) >= epochs_.current().tree_bytes + epoch_capacity();
}

bool Retention::is_epoch_old(std::int64_t time_us) const noexcept {
  const std::int64_t start_us = epochs_.current().start.time_us;
  return limits_.max_age_us != 0 && start_us != 0 &&
         (time_us - start_us >= limits_.max_age_us / kEpochsPerAgeLimit ||
          starts_in_future(epochs_.current(), time_us));
}

EpochNumber Retention::find_newest_too_old(std::int64_t now_us) const {
  EpochNumber newest = 0;
  for (const Epoch& epoch : epochs_.ended()) {
    if (is_pinned(epoch) || starts_in_future(epoch, now_us)) continue;
    if (now_us - epoch.start.time_us < limits_.max_age_us) break;
    newest = epoch.number;
  }
  return newest;
}

std::set<EpochNumber> Retention::select_expired(std::int64_t now_us, std::uint64_t incoming) {
  std::set<EpochNumber> expired;
  std::uint64_t total = incoming + total_bytes([](const Epoch&) { return true; });
  std::uint64_t pinned = total_bytes([this](const Epoch& epoch) { return is_pinned(epoch); });
  // Selects the oldest epochs that match `filter`, until the rest fits into `target`.
  const auto shrink_to = [&](std::uint64_t target, const Filter& filter) {
    for (const Epoch& epoch : epochs_.ended()) {
      if (total <= target) return;
      if (!filter(epoch) || !expired.insert(epoch.number).second) continue;
      total -= bytes(epoch);
      if (is_pinned(epoch)) pinned -= bytes(epoch);
    }
  };
  if (limits_.max_age_us != 0) {
    const EpochNumber newest = find_newest_too_old(now_us);
    shrink_to(0, [&](const Epoch& epoch) { return !is_pinned(epoch) && epoch.number <= newest; });
  }
  shrink_to(retained_bytes(max_size_), [&](const Epoch& epoch) {
    return !is_pinned(epoch) || pinned > max_size_ / kPinnedSizeDivisor;
  });
  shrink_to(max_size_, [](const Epoch&) { return true; });

  // If the disk would be too full even without the old epochs, deleting them gains nothing.
  const std::uint64_t indispensable =
      incoming + pinned + (is_pinned(epochs_.current()) ? 0 : bytes(epochs_.current()));
  if (available_ == max_size_ || available_ < indispensable) return expired;
  const std::size_t count = expired.size();
  shrink_to(retained_bytes(available_), [this](const Epoch& epoch) { return !is_pinned(epoch); });
  if (expired.size() > count && !std::exchange(has_reported_low_space_, true)) {
    warnings_.push_back(
        fmt::format("history: deleting the oldest changes, because the disk has room for only {} "
                    "of history. Free some space, or lower max-size in [history]",
                    format_size(available_)));
  }
  return expired;
}

Result<void> Retention::expire(std::int64_t now_us, std::uint64_t incoming) {
  // The size of the index and of the epochs that were set aside.
  const auto other_bytes = [this] {
    return total_bytes([](const Epoch&) { return true; }) - compactor_.bytes_in_use();
  };
  if (limits_.spare_bytes) {
    const std::int64_t room =
        static_cast<std::int64_t>(compactor_.bytes() + other_bytes()) + limits_.spare_bytes();
    available_ = std::min(max_size_, static_cast<std::uint64_t>(std::max<std::int64_t>(room, 0)));
  }
  if (compactor_.bytes() + other_bytes() + incoming > available_)
    VXS_TRY(compactor_.remove_superseded());
  if (const auto expired = select_expired(now_us, incoming); !expired.empty())
    VXS_TRY(drop(expired));
  compactor_.set_size_limit(available_ - std::min(available_, other_bytes()));
  return {};
}

Result<void> Retention::drop(const std::set<EpochNumber>& numbers) {
  // This comes first, because it makes room for the new boundary even on a full disk.
  for (const EpochNumber number : numbers) VXS_TRY(indexer_.drop_epoch(number));
  VXS_TRY(epochs_.drop(numbers, LossCause::kUnknown));
  // A pin on a boundary survives in the next epoch.
  const bool had_pins =
      std::ranges::any_of(numbers, [this](EpochNumber number) { return pinned_.contains(number); });
  return had_pins ? load_pins() : Result<void>{};
}

}  // namespace vxs::store
