#include "store/history/retention/pins.hh"

#include <algorithm>
#include <limits>

#include "protocol/escape.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/retention/chain_writer.hh"
#include "store/history/retention/commit_copier.hh"
#include "store/history/retention/pack_group_finder.hh"

namespace vxs::store {
namespace {

/// The number of seconds of history that are preserved before the pinned commit.
constexpr std::int64_t kPinWindowSeconds = 600;
/// All pins together may use the size limit divided by this.
constexpr std::uint64_t kPinSizeDivisor = 20;
/// One crash pin may use the space of all pins divided by this. A pin includes the commits of all
/// domains, so without this limit a busy guest could make another VM's pin too large to keep.
constexpr std::uint64_t kCrashPinDivisor = 8;
/// Estimated size of an individual commit (measured: 1,750 to 2,370 bytes).
constexpr std::uint64_t kBytesPerCommit = 2048;

}  // namespace

Pins::Pins(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
           DeferredError& deferred_error, std::vector<std::string>& warnings,
           std::uint64_t max_size)
    : files_(files),
      objects_(objects),
      compactor_(compactor),
      deferred_error_(deferred_error),
      warnings_(warnings),
      max_bytes_(max_size / kPinSizeDivisor) {}

Result<void> Pins::drop_incomplete_copies() {
  PackGroupFinder finder(files_, compactor_);
  for (const std::string& group : compactor_.pack_groups()) {
    if (!group.starts_with(kPinGroupPrefix)) continue;
    const auto commit = VXS_TRY(files_.read_ref(pin_ref(group.substr(kPinGroupPrefix.size()))));
    const auto is_copied = VXS_TRY(finder.contains(group, commit));
    if (is_copied) continue;
    VXS_TRY(compactor_.drop_group(group));
  }
  return {};
}

Result<void> Pins::add(const std::string& name, const ObjectId& commit,
                       std::optional<Seq> truncating_epoch) {
  if (!is_pin_name(name) || name.starts_with(kCrashPinPrefix)) {
    return rejected(
        "invalid pin name '" + protocol::escaped(name) +
        "': expected up to 100 letters, digits, '-', '_' or '.', starting with a letter; it must "
        "not start with 'crash-', contain '..' or end with '.' or '.lock'");
  }
  const auto names = VXS_TRY(files_.ref_names(std::string(kPinRefPrefix)));
  if (std::ranges::binary_search(names, name)) {
    return rejected("pin '" + name + "' already exists; remove it first or choose another name");
  }
  if (const auto manual_pins = std::ranges::count_if(
          names,
          [](const std::string& existing) { return !existing.starts_with(kCrashPinPrefix); });
      manual_pins >= kMaxPins) {
    return rejected("cannot create pin '" + name + "': the limit of " + std::to_string(kMaxPins) +
                    " pins is reached; remove a pin first");
  }
  const auto group = VXS_TRY(PackGroupFinder(files_, compactor_).find(commit));
  std::string text;
  const auto parsed = read_commit(objects_, commit, text);
  if (!group || !parsed || newest_seq_trailer(parsed->message) == 0) {
    return rejected("cannot pin commit " + commit.hex() +
                    ": it is not in the history or has expired");
  }
  // The epoch is being truncated, and the copy that will replace it does not account for this pin.
  if (truncating_epoch && group == epoch_pack_group(*truncating_epoch)) {
    return rejected("cannot pin commit " + commit.hex() +
                    ": its epoch is being rewritten with new commit IDs; try again in a minute");
  }
  return files_.write_ref(pin_ref(name), commit);
}

Result<void> Pins::remove(const std::string& name) {
  const auto commit = VXS_TRY(is_pin_name(name) ? files_.read_ref(pin_ref(name)) : ObjectId{});
  if (commit.is_null()) return rejected("pin '" + protocol::escaped(name) + "' does not exist");
  return drop(name);
}

Result<void> Pins::drop(const std::string& name) {
  if (copying_pin_ == name) {
    copy_.reset();
    copying_pin_.clear();
  }
  VXS_TRY(files_.remove_ref(pin_ref(name)));
  if (compactor_.group_bytes(pin_pack_group(name)) == 0) return {};
  VXS_TRY(files_.remove_commit_graph());
  return compactor_.drop_group(pin_pack_group(name));
}

Result<void> Pins::publish_crash_pins() {
  if (pending_crash_pins_.empty()) return {};
  for (const auto& [name, commit] : pending_crash_pins_) {
    VXS_TRY(files_.write_ref(pin_ref(name), commit));
  }
  const auto names = VXS_TRY(files_.ref_names(std::string(kPinRefPrefix)));
  const auto excess = excess_crash_pins(names);
  std::vector<CrashPinUsage> crashes;
  for (const std::string& name : names) {
    if (std::ranges::find(excess, name) != excess.end()) {
      VXS_TRY(evict(name, "its VM has " + std::to_string(kMaxCrashPinsPerVm) + " newer ones"));
    } else if (name.starts_with(kCrashPinPrefix)) {
      crashes.push_back({name, 1});
    }
  }
  while (std::ssize(crashes) > kMaxPins) {
    const std::string name = crash_pin_to_evict(crashes);
    VXS_TRY(evict(name, "there are more than " + std::to_string(kMaxPins) + " crash pins"));
    crashes.erase(std::ranges::find(crashes, name, &CrashPinUsage::name));
  }
  pending_crash_pins_.clear();
  return {};
}

Result<void> Pins::evict(const std::string& name, std::string_view limit) {
  VXS_TRY(drop(name));
  warnings_.push_back("history: removed pin '" + name + "', because " + std::string(limit));
  return {};
}

Result<void> Pins::start_copy(Seq epoch, std::string default_committer) {
  const auto names = VXS_TRY(files_.ref_names(std::string(kPinRefPrefix)));
  if (names.empty()) return {};
  const auto end = VXS_TRY(files_.read_ref(epoch_ref(epoch)));
  std::string text;
  const auto last = read_commit(objects_, end, text);
  const std::int64_t epoch_end_time =
      last ? last->committer_time : std::numeric_limits<std::int64_t>::max();
  PackGroupFinder finder(files_, compactor_);
  // Copy manual pins first, then crash pins from newest to oldest, because older crash pins are
  // more likely to be evicted.
  struct Candidate {
    std::string name;
    ObjectId commit;
    std::pair<bool, std::int64_t> rank{};
  } next;
  for (const std::string& name : names) {
    const auto commit = VXS_TRY(files_.read_ref(pin_ref(name)));
    const auto is_copied = VXS_TRY(finder.contains(pin_pack_group(name), commit));
    if (is_copied) continue;
    const auto group = VXS_TRY(finder.find(commit));
    const auto parsed = read_commit(objects_, commit, text);
    if (!group || !parsed) {  // The ref is invalid, for example after a manual `git update-ref`.
      VXS_TRY(drop(name));
      continue;
    }
    if (parsed->committer_time - kPinWindowSeconds > epoch_end_time) continue;
    const std::pair rank(!name.starts_with(kCrashPinPrefix), parsed->committer_time);
    if (next.name.empty() || rank > next.rank) next = {name, commit, rank};
  }
  if (next.name.empty()) return {};
  default_committer_ = std::move(default_committer);
  const std::uint64_t unused = max_bytes_ - std::min(max_bytes_, pinned_bytes(false));
  const std::uint64_t available = next.rank.first
                                      ? std::max(unused, max_bytes_ / std::uint64_t{kMaxPins})
                                      : max_bytes_ / kCrashPinDivisor;
  begin_copy(next.name,
             CopyRange{.end = next.commit,
                       .max_commits = std::max<std::size_t>(1, available / kBytesPerCommit),
                       .since = next.rank.second - kPinWindowSeconds,
                       .find_epoch_end = [this](Seq previous_epoch) {
                         return files_.read_ref(epoch_ref(previous_epoch));
                       }});
  return {};
}

void Pins::begin_copy(const std::string& name, CopyRange range) {
  auto writer = std::make_unique<ChainWriter>(files_, objects_, compactor_, default_committer_,
                                              pin_pack_group(name), ChainWriter::Tip{});
  copy_ = std::make_unique<EpochCopy>(objects_, std::move(writer), std::move(range));
  copying_pin_ = name;
}

Result<void> Pins::continue_copy(std::size_t max_commits) {
  const auto is_done = copy_->step(max_commits);
  if (!is_done) return abandon_copy(is_done.error());
  return *is_done ? finish_copy() : Result<void>{};
}

Result<void> Pins::abandon_copy(const Error& error) {
  if (error.kind != Error::Kind::kDamaged) return tl::unexpected(error);
  deferred_error_.report_damage("cannot copy the commits of pin '" + copying_pin_ +
                                "', so the pin was removed: " + error.message);
  return drop(std::string(copying_pin_));
}

Result<void> Pins::finish_copy() {
  const ObjectId end = copy_->end();
  const std::size_t commits = copy_->copied_commits();
  CopyRange range = copy_->range();
  copy_.reset();
  const std::string name = std::exchange(copying_pin_, {});
  const std::uint64_t bytes = compactor_.group_bytes(pin_pack_group(name));
  const std::uint64_t allowed = max_bytes_ / kCrashPinDivisor;
  if (name.starts_with(kCrashPinPrefix) && bytes > allowed && commits > 1) {
    // The commits are larger than estimated. Copy at most half as many.
    VXS_TRY(compactor_.drop_group(pin_pack_group(name)));
    range.max_commits = std::clamp<std::size_t>(commits * allowed / bytes, 1, commits / 2);
    begin_copy(name, std::move(range));
    return {};
  }
  VXS_TRY(files_.write_ref(pin_ref(name), end));
  while (pinned_bytes(true) > max_bytes_) {
    std::vector<CrashPinUsage> crashes;
    for (const std::string& group : compactor_.pack_groups()) {
      if (!group.starts_with(pin_pack_group(kCrashPinPrefix))) continue;
      crashes.push_back({group.substr(kPinGroupPrefix.size()), compactor_.group_bytes(group)});
    }
    if (crashes.empty()) break;
    VXS_TRY(evict(crash_pin_to_evict(std::move(crashes)),
                  "the pins need more than 5% of max-size in [history]"));
  }
  return {};
}

std::uint64_t Pins::pinned_bytes(bool include_crash_pins) const {
  std::uint64_t bytes = 0;
  for (const std::string& group : compactor_.pack_groups()) {
    if (!group.starts_with(kPinGroupPrefix)) continue;
    const bool is_crash = group.substr(kPinGroupPrefix.size()).starts_with(kCrashPinPrefix);
    if (include_crash_pins || !is_crash) bytes += compactor_.group_bytes(group);
  }
  return bytes;
}

}  // namespace vxs::store
