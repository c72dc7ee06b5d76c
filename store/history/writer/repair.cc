#include "store/history/writer/repair.hh"

#include <fmt/format.h>
#include <algorithm>
#include <cerrno>
#include <chrono>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/complete_part.hh"
#include "store/history/format/damage_report.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/format/state_files.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/writer/redaction_rules.hh"

namespace vxs::store {

namespace {

/// Contains the cause on its first line, and then epoch numbers and kSnapshotWord.
constexpr std::string_view kRepairStateFile = "repair-state";
constexpr std::string_view kSnapshotWord = "snapshot";
/// The total size of the packs that are verified whenever a writer opens. Compaction merges packs
/// as they age, so the smallest packs are the newest.
constexpr std::uint64_t kVerifiedBytesAtOpen = 64U << 20U;
constexpr std::size_t kMaxFindingBytes = 600;

std::string as_one_line(std::string_view text) {
  std::string line(text.substr(0, kMaxFindingBytes));
  std::ranges::replace_if(
      line, [](char c) { return c < ' ' || c > '~'; }, '?');
  return line;
}

/// Converts a kDamaged error to false, and success to true.
template <typename T>
Result<bool> is_undamaged(const Result<T>& result) {
  if (result || result.error().kind == Error::Kind::kDamaged) return result.has_value();
  return tl::unexpected(result.error());
}

/// Returns the contents of packed-refs without the lines that Git cannot parse.
std::string without_invalid_refs(std::string_view packed_refs) {
  std::string text;
  for (const std::string_view line : split_lines(packed_refs)) {
    std::string_view name = line;
    const bool has_id = ObjectId::from_hex(consume_until(name, ' ')).has_value();
    int is_valid_name = 0;
    git_reference_name_is_valid(&is_valid_name, std::string(name).c_str());
    const bool is_valid = has_id ? is_valid_name != 0 && name.starts_with("refs/")
                          : text.empty()
                              ? line.starts_with("# pack-refs with: ")
                              : line.starts_with('^') && ObjectId::from_hex(line.substr(1));
    if (is_valid) text.append(line) += '\n';
  }
  return text.empty() ? "# pack-refs with: \n" : text;  // git fsck warns about an empty file.
}

Result<void> report_finding(RepositoryFiles& files, std::vector<std::string>& warnings,
                            std::string_view text) {
  const DamageFinding finding{
      std::chrono::system_clock::to_time_t(std::chrono::system_clock::now()), as_one_line(text)};
  warnings.push_back(
      fmt::format("history: the repository was damaged: {}. Check the disk, then delete {}/{}",
                  finding.text, files.path(), kDamagedDirectory));
  return add_to_damage_report(files, finding);
}

std::string describe_loss(const CompletePart& part) {
  std::string text = "packs are missing, which is normal for a restored copy of a live history";
  for (const MissingPeriod& period : part.lost_periods)
    text += fmt::format("; lost #{}..#{}", period.first, period.last);
  if (!part.lacks_newest) return text;
  return fmt::format("{}; kept the commits up to #{}; the history continues from a snapshot", text,
                     part.end.seq);
}

}  // namespace

void Repair::report(std::string_view text) {
  (void)report_finding(files_, warnings_, text);  // The history must open even on a full disk.
}

Result<void> Repair::load() {
  const auto text = VXS_TRY(files_.read_verified_state(kRepairStateFile));
  std::string_view rest = text;
  state_.cause = consume_until(rest, '\n');
  for (const std::string_view word : split_words(rest)) {
    if (word == kSnapshotWord) state_.needs_snapshot = true;
    if (const auto number = parse_integer<EpochNumber>(word)) state_.epochs.insert(*number);
  }
  return {};
}

Result<void> Repair::save(State state) {
  state_ = std::move(state);
  if (state_.cause.empty() && !state_.needs_snapshot) {
    VXS_TRY(files_.remove("vxenstored/" + std::string(kRepairStateFile)));
    return files_.sync_directory(files_.path() + "/vxenstored");
  }
  std::string text = state_.cause + '\n';
  for (const EpochNumber number : state_.epochs) text += std::to_string(number) + '\n';
  if (state_.needs_snapshot) text.append(kSnapshotWord) += '\n';
  return files_.write_state(kRepairStateFile, text);
}

Result<void> Repair::request(std::string_view cause, const std::set<EpochNumber>& epochs) {
  State next = state_;
  if (next.cause.empty()) next.cause = as_one_line(cause);
  next.epochs.insert(epochs.begin(), epochs.end());
  return save(std::move(next));
}

Result<void> Repair::check_state_file(std::string_view name) {
  const std::string path = "vxenstored/" + std::string(name);
  const auto file = VXS_TRY(files_.read_checked(path));
  if (!file.is_corrupt()) return {};
  const std::string cause = "corrupt file " + path;
  if (name == RedactionRules::kFile) {
    report(cause + "; its rules still apply as they now read, so repeat 'vxs redact'");
    return files_.write_state(name, file.contents + '\n');
  }
  if (name == "over-quota") {
    // An aggregate commit may have been pending, in which case the tree lacks its changes.
    VXS_TRY(save({state_.cause, state_.epochs, true}));
    report(cause + "; the history continues from a snapshot");
  } else {
    report(cause + "; no commit was affected");
  }
  return files_.remove(path);
}

Result<void> Repair::check_packed_refs() {
  const auto packed = VXS_TRY(files_.read_packed_refs());
  if (packed.empty() || without_invalid_refs(packed) == packed) return {};
  report("removed invalid lines from packed-refs");
  return files_.change_packed_refs(without_invalid_refs);
}

Result<void> Repair::check_files() {
  VXS_TRY(load());
  if (VXS_TRY(files_.env().read_file(files_.path() + "/HEAD")) != RepositoryFiles::kHeadContents) {
    VXS_TRY(files_.replace_file("HEAD", RepositoryFiles::kHeadContents));
    report("restored the file HEAD");
  }
  for (const std::string_view name : kStateFiles) VXS_TRY(check_state_file(name));
  VXS_TRY(check_packed_refs());
  return keep_complete_part();
}

Result<void> Repair::keep_complete_part() {
  const auto part = VXS_TRY(find_complete_part(files_, objects_));
  // If the disk is full, the history continues from the older commit, and repeats its records.
  if (part && part->is_main_behind && !part->changes_epochs_or_heads)
    (void)files_.write_ref(RepositoryFiles::kMain, part->head.heads[kMainBranch]);
  // EpochSet rebuilds the links. A repair that was requested sets whole epochs aside.
  if (!part || !part->changes_epochs_or_heads ||
      (!state_.cause.empty() && !part->has_unlisted_epochs))
    return {};
  if (part->has_loss()) {
    // A loss of commits must raise the alert.
    VXS_TRY(report_finding(files_, warnings_, describe_loss(*part)));
    VXS_TRY(record_missing_periods(files_, part->lost_periods));
  } else if (part->has_unlisted_epochs) {
    report("the state files were older than the packs; kept the newer epochs");
  } else {
    report("restored refs/heads/main and the list of epochs from the packs");
  }
  for (const std::string& name : part->lost_pins) {
    VXS_TRY(files_.remove_ref(name));
    warnings_.push_back("history: removed " + as_one_line(name) +
                        ", because its commit is no longer in the history");
  }
  // The list comes first, because it preserves the evidence that there were later commits.
  VXS_TRY(write_epochs(files_, part->epochs));
  if (part->head.seq == 0) return {};
  VXS_TRY(files_.write_state("last-seq", part->head.format()));
  for (const BranchIndex branch : kBranches) {
    const ObjectId& head = part->head.heads[branch];
    VXS_TRY(head.is_null() ? files_.remove_ref(branch_ref(branch))
                           : files_.write_ref(branch_ref(branch), head));
  }
  return {};
}

Result<std::set<EpochNumber>> Repair::find_damage(std::uint64_t max_bytes) {
  std::set<EpochNumber> found;
  for (const Epoch& epoch : epochs_.all()) {
    if (epoch.is_set_aside) continue;
    for (const ObjectId& commit : {epoch.start.heads[kMainBranch], epoch.end.heads[kMainBranch]}) {
      if (!commit.is_null() && !VXS_TRY(epochs_.contains(epoch, commit)))
        found.insert(epoch.number);
    }
  }
  std::vector packs(compactor_.packs().begin(), compactor_.packs().end());
  std::ranges::sort(packs, {}, &PackCompactor::Pack::bytes);
  ObjectHasher hasher;
  for (const PackCompactor::Pack& pack : packs) {
    if (pack.bytes > max_bytes) break;
    max_bytes -= pack.bytes;
    const auto result =
        verify_pack(files_.env(), files_.path() + "/objects/pack/" + pack.name, hasher);
    const bool is_unreadable =
        !result && (result.error().code == EIO || result.error().code == ENOENT);
    if (!is_unreadable && VXS_TRY(is_undamaged(result))) continue;
    for (const Epoch& epoch : epochs_.all()) {
      if (epoch.owns(pack.epoch)) found.insert(epoch.number);
    }
  }
  return found;
}

Result<bool> Repair::is_valid_head(const ObjectId& commit) {
  std::string text;
  if (!VXS_TRY(epochs_.contains(epochs_.current(), commit))) return false;
  return is_undamaged(objects_.read_commit(commit, text));
}

Result<bool> Repair::check_branch(BranchIndex branch) {
  const std::string name = branch_ref(branch);
  const auto ref = files_.read_ref(name);
  VXS_TRY(is_undamaged(ref));
  const auto recorded = VXS_TRY(read_recorded_heads(files_));
  const ObjectId start = epochs_.current().start.heads[branch];
  // Only the previous head proves that the ref was written; see had_main_branch().
  const bool must_exist =
      !start.is_null() || (recorded.size() > 1 && !recorded[1].heads[branch].is_null());
  if (ref && (ref->is_null() ? !must_exist : VXS_TRY(is_valid_head(*ref)))) return true;
  ObjectId head = recorded.empty() ? ObjectId{} : recorded[0].heads[branch];
  // A crash can interrupt the publication of the commit that replaces a destroyed head.
  std::string text;
  const auto first = objects_.read_commit(start, text);
  const bool was_interrupted = first && !first->parents.empty() && ref == first->parents[0] &&
                               (head.is_null() || head == start || ref == head);
  if (was_interrupted) head = start;
  if (head.is_null() || ref == head) return false;
  VXS_TRY(files_.write_ref(name, head));
  if (!was_interrupted) report("restored " + name);
  return is_valid_head(head);
}

Result<void> Repair::run() {
  if (state_.cause.empty()) {
    const auto found = VXS_TRY(find_damage(kVerifiedBytesAtOpen));
    if (!found.empty()) VXS_TRY(request("corrupt or missing pack", found));
  }
  for (const BranchIndex branch : kBranches) {
    if (epochs_.current().awaits_snapshot() || VXS_TRY(check_branch(branch))) continue;
    VXS_TRY(request(branch_ref(branch) + " does not point to a readable commit", {}));
  }
  return state_.cause.empty() ? Result<void>{} : perform();
}

Result<void> Repair::perform() {
  // Superseded packs and earlier epochs go first, because a corrupt copy of an object can hide an
  // intact one.
  VXS_TRY(compactor_.remove_superseded());
  const auto found = VXS_TRY(find_damage());
  VXS_TRY(request(state_.cause, found));
  VXS_TRY(epochs_.set_aside(state_.epochs));
  if (!epochs_.current().awaits_snapshot()) VXS_TRY(leave_current_epoch());

  std::string text = state_.cause;
  for (const Epoch& epoch : epochs_.ended()) {
    if (!state_.epochs.contains(epoch.number)) continue;
    text += fmt::format("; set aside epoch {} (#{}..#{})", epoch.number, epoch.start.seq + 1,
                        epoch.end.seq);
  }
  if (state_.epochs.empty()) state_.needs_snapshot = true;
  if (needs_snapshot()) text += "; the history continues from a snapshot";
  VXS_TRY(report_finding(files_, warnings_, text));  // A loss of commits must raise the alert.
  return save({.needs_snapshot = state_.needs_snapshot});
}

Result<void> Repair::leave_current_epoch() {
  const EpochNumber current = epochs_.current().number;
  const Seq seq = VXS_TRY(newest_history_seq(files_.env(), files_.path()));
  BranchHeads heads;
  for (const BranchIndex branch : kBranches) {
    const auto ref = files_.read_ref(branch_ref(branch));
    if (!VXS_TRY(is_undamaged(ref))) VXS_TRY(files_.remove_ref(branch_ref(branch)));
    heads[branch] = ref.value_or(ObjectId{});
  }
  // A crash may have left `failed` behind (Branches::publish()).
  const auto recorded = VXS_TRY(read_recorded_heads(files_));
  if (!recorded.empty() && recorded[0].heads != heads &&
      recorded[0].heads[kMainBranch] == heads[kMainBranch] &&
      VXS_TRY(is_valid_head(recorded[0].heads[kFailedBranch]))) {
    heads = recorded[0].heads;
    VXS_TRY(files_.write_ref(branch_ref(kFailedBranch), heads[kFailedBranch]));
  }
  const auto boundary = epochs_.copy_heads(heads);
  // A tree can be intact for Git and yet so malformed that no snapshot can be based on it.
  const bool has_failed_snapshot = state_.needs_snapshot && state_.epochs.contains(current);
  if (VXS_TRY(is_undamaged(boundary)) && !has_failed_snapshot) {
    VXS_TRY(epochs_.start_next(*boundary));
    return epochs_.set_aside(state_.epochs);
  }
  objects_.pack().reset();
  VXS_TRY(request(state_.cause, {current}));
  return epochs_.restart_after({.seq = seq, .heads = heads});
}

}  // namespace vxs::store
