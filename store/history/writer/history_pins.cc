// HistoryWriter: pins. A pin preserves a revision and the ten minutes before it, even after the
// epochs that contain them expire.
#include <algorithm>
#include <limits>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/retention/epoch_copy.hh"
#include "store/history/retention/pack_group_finder.hh"
#include "store/history/retention/rollup_branch.hh"
#include "store/history/writer/history_writer.hh"

namespace vxs::store {
namespace {

/// The number of seconds of history that are preserved before the pinned commit.
constexpr std::int64_t kPinWindowSeconds = 600;
/// All pins together may use the size limit divided by this.
constexpr std::uint64_t kPinSizeDivisor = 20;
/// Estimated size of an individual commit (measured: 1,750 to 2,370 bytes).
constexpr std::uint64_t kBytesPerCommit = 2048;

}  // namespace

Result<void> HistoryWriter::pin(const std::string& name, const ObjectId& commit) {
  // If a rewrite has completed, the new history would replace this one and lose the pin.
  if (fatal_error_) return tl::unexpected(*fatal_error_);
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
  const auto group = VXS_TRY(PackGroupFinder(files_, *compactor_).find(commit));
  const auto parsed = read_commit(*objects_, commit, scratch_);
  if (!group || !parsed || newest_seq_trailer(parsed->message) == 0) {
    return rejected("cannot pin commit " + commit.hex() +
                    ": it is not in the history or has expired");
  }
  // The epoch is being truncated, and the copy that will replace it does not account for this pin.
  if (copy_ && copying_pin_.empty() && group == epoch_pack_group(truncating_epoch_)) {
    return rejected("cannot pin commit " + commit.hex() +
                    ": its epoch is being rewritten with new commit IDs; try again in a minute");
  }
  return files_.write_ref(pin_ref(name), commit);
}

Result<void> HistoryWriter::unpin(const std::string& name) {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  const auto commit = VXS_TRY(is_pin_name(name) ? files_.read_ref(pin_ref(name)) : ObjectId{});
  if (commit.is_null()) return rejected("pin '" + protocol::escaped(name) + "' does not exist");
  return remove_pin(name);
}

Result<void> HistoryWriter::remove_pin(const std::string& name) {
  if (copying_pin_ == name) {
    copy_.reset();
    copying_pin_.clear();
  }
  VXS_TRY(files_.remove_ref(pin_ref(name)));
  if (compactor_->group_bytes(pin_pack_group(name)) == 0) return {};
  VXS_TRY(files_.remove_commit_graph());
  return compactor_->drop_group(pin_pack_group(name));
}

void HistoryWriter::pin_crash(DomId domid, Seq seq) {
  pending_crash_pins_.push_back(
      {crash_pin_name(vm_names_->lookup(domid), domid, seq), head_.commit});
}

Result<void> HistoryWriter::publish_crash_pins() {
  if (pending_crash_pins_.empty()) return {};
  for (const auto& [name, commit] : pending_crash_pins_) {
    VXS_TRY(files_.write_ref(pin_ref(name), commit));
  }
  const auto names = VXS_TRY(files_.ref_names(std::string(kPinRefPrefix)));
  for (const std::string& name : excess_crash_pins(names)) {
    VXS_TRY(remove_pin(name));
  }
  pending_crash_pins_.clear();
  return {};
}

Result<void> HistoryWriter::start_pin_copy(Seq epoch) {
  const auto names = files_.ref_names(std::string(kPinRefPrefix));
  if (!names || names->empty()) return names ? Result<void>{} : tl::unexpected(names.error());
  const auto end = VXS_TRY(files_.read_ref(epoch_ref(epoch)));
  const auto last = read_commit(*objects_, end, scratch_);
  const std::int64_t epoch_end_time =
      last ? last->committer_time : std::numeric_limits<std::int64_t>::max();
  PackGroupFinder finder(files_, *compactor_);
  std::string text;
  // Copy manual pins first, then crash pins from newest to oldest, because the oldest crash pins
  // are evicted when space runs out.
  struct Candidate {
    std::string name;
    ObjectId commit;
    std::pair<bool, std::int64_t> rank{};
  } next;
  for (const std::string& name : *names) {
    const auto commit = VXS_TRY(files_.read_ref(pin_ref(name)));
    const auto is_copied = VXS_TRY(finder.contains(pin_pack_group(name), commit));
    if (is_copied) continue;
    const auto group = VXS_TRY(finder.find(commit));
    const auto parsed = read_commit(*objects_, commit, text);
    if (!group || !parsed) {  // The ref is invalid, for example after a manual `git update-ref`.
      VXS_TRY(remove_pin(name));
      continue;
    }
    if (parsed->committer_time - kPinWindowSeconds > epoch_end_time) continue;
    const std::pair rank(!name.starts_with(kCrashPinPrefix), parsed->committer_time);
    if (next.name.empty() || rank > next.rank) next = {name, commit, rank};
  }
  if (next.name.empty()) return {};
  auto writer = std::make_unique<ChainWriter>(files_, *objects_, *compactor_,
                                              minute_rollup_->daemon_identity(),
                                              pin_pack_group(next.name), ChainWriter::Tip{});
  const std::uint64_t pin_budget = options_.max_size / kPinSizeDivisor;
  const std::uint64_t used = next.rank.first ? pinned_bytes(false) : 0;
  const std::uint64_t available =
      std::max(pin_budget - std::min(pin_budget, used), pin_budget / std::uint64_t{kMaxPins});
  copy_ = std::make_unique<EpochCopy>(
      *objects_, std::move(writer),
      CopyRange{.end = next.commit,
                .max_commits = std::max<std::size_t>(1, available / kBytesPerCommit),
                .since = next.rank.second - kPinWindowSeconds,
                .find_epoch_end = [this](Seq previous_epoch) {
                  return files_.read_ref(epoch_ref(previous_epoch));
                }});
  copying_pin_ = next.name;
  return {};
}

Result<void> HistoryWriter::abandon_pin(const Error& error) {
  if (error.kind != Error::Kind::kDamaged) return tl::unexpected(error);
  deferred_error_ = Error{Error::Kind::kDamaged, 0,
                          "cannot copy the commits of pin '" + copying_pin_ +
                              "', so the pin was removed: " + error.message};
  return remove_pin(std::string(copying_pin_));
}

Result<void> HistoryWriter::finish_pin_copy(const ObjectId& end) {
  const std::string name = std::exchange(copying_pin_, {});
  VXS_TRY(files_.write_ref(pin_ref(name), end));
  const auto names = VXS_TRY(files_.ref_names(std::string(kPinRefPrefix)));
  for (const std::string& crash : crash_pins_by_age(names)) {
    if (pinned_bytes(true) <= options_.max_size / kPinSizeDivisor) break;
    VXS_TRY(remove_pin(crash));
  }
  return {};
}

std::uint64_t HistoryWriter::pinned_bytes(bool include_crash_pins) const {
  std::uint64_t bytes = 0;
  for (const std::string& group : compactor_->pack_groups()) {
    if (!group.starts_with(kPinGroupPrefix)) continue;
    const bool is_crash = group.substr(kPinGroupPrefix.size()).starts_with(kCrashPinPrefix);
    if (include_crash_pins || !is_crash) bytes += compactor_->group_bytes(group);
  }
  return bytes;
}

Result<void> HistoryWriter::drop_incomplete_pin_copies() {
  PackGroupFinder finder(files_, *compactor_);
  for (const std::string& group : compactor_->pack_groups()) {
    if (!group.starts_with(kPinGroupPrefix)) continue;
    const auto commit = VXS_TRY(files_.read_ref(pin_ref(group.substr(kPinGroupPrefix.size()))));
    const auto is_copied = VXS_TRY(finder.contains(group, commit));
    if (is_copied) continue;
    VXS_TRY(compactor_->drop_group(group));
  }
  return {};
}

}  // namespace vxs::store
