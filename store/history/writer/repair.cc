#include "store/history/writer/repair.hh"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <unordered_set>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/format/state_files.hh"
#include "store/history/format/trailer.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/tree_object.hh"
#include "store/history/retention/commit_copier.hh"

namespace vxs::store {
namespace {

using Suspect = RepairState::Suspect;

/// The total size of the packs that are verified whenever a writer opens. Compaction merges packs
/// as they age, so the smallest packs are the newest.
constexpr std::uint64_t kVerifiedBytesAtOpen = 32U << 20U;
constexpr std::size_t kMaxFindingBytes = 600;

/// The history of each tier may depend on the tiers before it.
enum class Tier : std::uint8_t { kHours, kMinutes, kChanges, kPins };

struct TierBranch {
  Tier tier;
  const char* ref;
  const char* state_file;  // May be null.
};
constexpr std::array<TierBranch, 3> kTierBranches{
    {{Tier::kHours, "refs/heads/rollup/1h", "rollup-1h"},
     {Tier::kMinutes, "refs/heads/rollup/1m", "rollup-1m"},
     {Tier::kChanges, RepositoryFiles::kMain, nullptr}}};

Tier tier_of(std::string_view group) noexcept {
  // Anything may depend on a pack whose group is unknown.
  if (group.starts_with(kHourRollup) || group == RepositoryFiles::kUnknownPackGroup) {
    return Tier::kHours;
  }
  if (group.starts_with(kMinuteRollup)) return Tier::kMinutes;
  return group.starts_with(kPinGroupPrefix) ? Tier::kPins : Tier::kChanges;
}

/// Selects the pack groups of the branch of `tier`, and those that depend on them.
auto branch_and_dependents(Tier tier) {
  return [tier](std::string_view group) {
    if (tier == Tier::kChanges) return group.empty();
    return tier_of(group) >= tier && tier_of(group) != Tier::kPins;
  };
}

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

/// Reads a commit and every object of its tree.
Result<void> read_whole_commit(ObjectStore& objects, const ObjectId& id) {
  std::string text;
  const ObjectId root = VXS_TRY(read_commit(objects, id, text)).tree;
  std::vector<std::pair<ObjectId, ObjectType>> pending{{root, ObjectType::kTree}};
  std::unordered_set<ObjectId, ObjectIdHash> seen;
  while (!pending.empty()) {
    const auto [object, type] = pending.back();
    pending.pop_back();
    VXS_TRY(objects.read(object, type, text));
    if (type != ObjectType::kTree) continue;
    (void)for_each_entry(text, [&](const TreeEntry& entry) {
      const bool is_tree = entry.mode == EntryMode::kDirectory;
      if (!seen.insert(entry.id).second) return;
      pending.emplace_back(entry.id, is_tree ? ObjectType::kTree : ObjectType::kBlob);
    });
  }
  return {};
}

/// Checks a line of packed-refs, without its newline: a header, "ID NAME" or "^ID".
Result<bool> is_valid_packed_ref(ObjectStore& objects, std::string_view line) {
  if (line.starts_with("# pack-refs with: ")) {
    return line.find_first_not_of("#:- abcdefghijklmnopqrstuvwxyz") == std::string_view::npos;
  }
  const bool is_peeled = consume_prefix(line, "^");
  const auto id = ObjectId::from_hex(consume_until(line, ' '));
  std::string text;
  if (!id || !VXS_TRY(is_undamaged(objects.read_any(*id, text)))) return false;
  if (is_peeled) return line.empty();
  if (!find_trailer(text, TrailerKey::kConflictsWith).empty() && !line.starts_with(kPinRefPrefix)) {
    return line == "refs/conflicts/" + std::to_string(newest_seq_trailer(text));
  }
  int is_valid_name = 0;
  git_reference_name_is_valid(&is_valid_name, std::string(line).c_str());
  return is_valid_name != 0 && line.starts_with("refs/");
}

}  // namespace

void Repair::report(std::string_view text) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const DamageFinding finding{std::chrono::duration_cast<std::chrono::seconds>(now).count(),
                              as_one_line(text)};
  warnings_.push_back("history: the repository was damaged: " + finding.text +
                      ". Check the disk, then delete " + damaged_.path());
  (void)damaged_.report(finding);  // The history must open even on a full disk.
}

Result<void> Repair::schedule(std::string_view cause) {
  if (is_due()) return {};
  RepairState next = state_.value_or(RepairState{});
  next.is_due = true;
  next.cause = as_one_line(cause);
  VXS_TRY(next.write(files_));
  state_ = std::move(next);
  return {};
}

Result<void> Repair::request(std::string_view cause, Suspect suspect) {
  if (is_due()) return {};
  RepairState next = state_.value_or(RepairState{.suspect = suspect});
  if (state_) {
    next.suspect =
        next.suspect == Suspect::kNothing ? Suspect::kCurrentEpoch : Suspect::kEverything;
  }
  next.is_due = true;
  next.cause = as_one_line(cause);
  VXS_TRY(next.write(files_));
  state_ = std::move(next);
  return {};
}

Result<void> Repair::finish() {
  VXS_TRY(files_.remove("vxenstored/" + std::string(RepairState::kFile)));
  state_.reset();
  return {};
}

Result<CheckedContents> Repair::check_file(const std::string& name) {
  auto file = VXS_TRY(files_.read_checked(name));
  const bool is_corrected = file.state == CheckedContents::State::kCorrected;
  if (is_corrected) report("corrected a flipped bit in " + name);
  // The contents of an unchecked last-seq are not used, so they must not gain a checksum.
  const bool lacks_checksum = file.state == CheckedContents::State::kUnchecked &&
                              !file.contents.empty() && name != "vxenstored/last-seq";
  // Ignore errors, because every read of the file has the same result.
  if (is_corrected || lacks_checksum) (void)files_.replace_file(name, with_checksum(file.contents));
  return file;
}

Result<void> Repair::check_state_file(const std::string& name) {
  const std::string path = "vxenstored/" + name;
  const auto file = VXS_TRY(check_file(path));
  if (!file.is_corrupt()) return {};
  VXS_TRY(damaged_.save_state_file(name, file.contents));
  const std::string cause = "corrupt file " + path;
  // Without this file, the packs that the rollup needs are unknown. restart_branches() removes it.
  if (name.starts_with("rollup-")) return schedule(cause);
  if (name == "redact-rules") {
    report(cause + "; its rules still apply as they now read, so repeat 'vxs redact --history'");
    return files_.write_state(name, file.contents + '\n');
  }
  // An aggregate commit may have been pending, in which case the tree lacks its changes.
  if (name == "over-quota") {
    VXS_TRY(schedule(cause));
  } else {
    report(cause + "; no commit was affected");
  }
  return files_.remove(path);
}

Result<void> Repair::check_files() {
  state_ = VXS_TRY(RepairState::read(files_));
  if (VXS_TRY(files_.env().read_file(files_.path() + "/HEAD")) != RepositoryFiles::kHeadContents) {
    VXS_TRY(files_.replace_file("HEAD", RepositoryFiles::kHeadContents));
    report("restored the file HEAD");
  }
  for (const std::string_view name : kStateFiles) {
    if (name != RepairState::kFile) VXS_TRY(check_state_file(std::string(name)));
  }
  const auto names = VXS_TRY(files_.pack_names());
  for (const std::string& name : names) {
    if (!name.ends_with(".keep")) continue;
    const auto file = VXS_TRY(check_file("objects/pack/" + name));
    if (file.is_corrupt()) VXS_TRY(schedule("corrupt file " + name));
  }
  return {};
}

Result<bool> Repair::is_intact(const std::string& pack) {
  const auto result = verify_pack(files_.env(), files_.path() + "/objects/pack/" + pack, hasher_);
  if (!result && (result.error().code == EIO || result.error().code == ENOENT)) return false;
  return is_undamaged(result);
}

Result<void> Repair::check_packs(const PackCompactor& compactor, bool whole_epoch) {
  const auto smallest = compactor.smallest_packs(kVerifiedBytesAtOpen);
  for (const auto& [name, group] : compactor.packs()) {
    const bool is_selected = smallest.contains(name) || (whole_epoch && group.empty());
    if (!is_selected || reported_packs_.contains(name) || VXS_TRY(is_intact(name))) continue;
    if (group.empty()) return schedule("corrupt pack " + name);
    reported_packs_.insert(name);
    // The name of a crash pin contains the VM's name, which may have to be redacted later.
    report("corrupt pack " + name + " of " + (tier_of(group) == Tier::kPins ? "a pin" : group) +
           "; it remains in place, because new commits do not need it");
  }
  return {};
}

Result<std::vector<std::string>> Repair::own_refs() {
  std::vector<std::string> refs;
  refs.reserve(kTierBranches.size());
  for (const TierBranch& branch : kTierBranches) refs.emplace_back(branch.ref);
  for (const std::string_view prefix : {kEpochRefPrefix, kPinRefPrefix}) {
    const auto names = VXS_TRY(files_.ref_names(std::string(prefix)));
    for (const std::string& name : names) refs.push_back(std::string(prefix) + name);
  }
  return refs;
}

Result<bool> Repair::is_valid_ref(ObjectStore& objects, const std::string& name) {
  const auto id = files_.read_ref(name);
  if (!id) return is_undamaged(id);
  std::string text;
  if (!id->is_null()) return is_undamaged(read_commit(objects, *id, text));
  return name != RepositoryFiles::kMain || !had_main_branch(VXS_TRY(read_recorded_heads(files_)));
}

Result<bool> Repair::correct_ref(ObjectStore& objects, const std::string& name) {
  constexpr std::size_t kDigits = 2 * ObjectId::kSize;
  const std::string bytes = files_.env().read_file(files_.path() + '/' + name).value_or("");
  if (bytes.size() != kDigits + 1) return false;
  std::string text;
  for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    std::string candidate = bytes;
    candidate[bit / 8] = static_cast<char>(candidate[bit / 8] ^ (1 << (bit % 8)));
    const auto id = ObjectId::from_hex(std::string_view(candidate).substr(0, kDigits));
    // A commit whose ID is so similar cannot exist by chance.
    if (!id || !candidate.ends_with('\n') || !read_commit(objects, *id, text)) continue;
    VXS_TRY(files_.write_ref(name, *id));
    return true;
  }
  return false;
}

Result<void> Repair::check_refs(ObjectStore& objects) {
  const auto refs = VXS_TRY(own_refs());
  for (const std::string& name : refs) {
    if (VXS_TRY(is_valid_ref(objects, name))) continue;
    const std::string label = name.starts_with(kPinRefPrefix) ? "a pin" : name;
    if (VXS_TRY(correct_ref(objects, name))) {
      report("corrected a flipped bit in " + label);
      has_found_cause_ = true;
    } else {
      VXS_TRY(schedule(label + " does not point to a readable commit"));
    }
  }
  return {};
}

Result<void> Repair::prune_packed_refs(ObjectStore& objects, bool is_expected) {
  const auto packed = VXS_TRY(files_.read_packed_refs());
  std::set<std::string_view> invalid;
  bool is_previous_invalid = false;
  for (const std::string_view line : split_lines(packed)) {
    is_previous_invalid = (line.starts_with('^') && is_previous_invalid) ||
                          !VXS_TRY(is_valid_packed_ref(objects, line));
    if (is_previous_invalid) invalid.insert(line);
  }
  if (invalid.empty()) return {};
  VXS_TRY(files_.change_packed_refs([&invalid](std::string_view current) {
    std::string text;
    for (const std::string_view line : split_lines(current)) {
      if (!invalid.contains(line)) text.append(line) += '\n';
    }
    if (text.empty()) text = "# pack-refs with: \n";  // git fsck warns about an empty file.
    return text;
  }));
  if (!is_expected) report("removed " + plural(invalid.size(), "invalid line") + " of packed-refs");
  return {};
}

Result<void> Repair::run(ObjectStore& objects) {
  if (!is_due()) {
    PackCompactor compactor(files_, objects);
    VXS_TRY(compactor.open());
    VXS_TRY(check_packs(compactor, false));
  }
  VXS_TRY(check_refs(objects));
  return is_due() ? perform(objects) : prune_packed_refs(objects, false);
}

Result<void> Repair::perform(ObjectStore& objects) {
  const Seq seq = VXS_TRY(newest_history_seq(files_.env(), files_.path()));
  state_->seq = std::max(state_->seq, seq);
  VXS_TRY(state_->write(files_));
  VXS_TRY(verify_all_packs(objects));
  VXS_TRY(set_aside_damaged_groups(objects));
  VXS_TRY(restart_branches(objects));
  VXS_TRY(remove_broken_refs(objects));
  if (!has_found_cause_ && state_->suspect != Suspect::kNothing) {
    const Tier tier = state_->suspect == Suspect::kEverything ? Tier::kHours : Tier::kChanges;
    VXS_TRY(set_aside(objects, branch_and_dependents(tier)));
    VXS_TRY(restart_branches(objects));
    VXS_TRY(remove_broken_refs(objects));
  }
  VXS_TRY(prune_packed_refs(objects, true));
  packs_.clear();
  std::string text = state_->cause + "; the history continues from a snapshot";
  if (moved_packs_ != 0) text += ", after setting aside " + plural(moved_packs_, "pack");
  if (removed_pins_ != 0) text += " and removing " + plural(removed_pins_, "pin");
  report(text);
  RepairState next = *state_;
  next.is_due = false;
  VXS_TRY(next.write(files_));
  state_ = std::move(next);
  return {};
}

Result<void> Repair::verify_all_packs(ObjectStore& objects) {
  PackCompactor compactor(files_, objects);
  VXS_TRY(compactor.open());
  for (auto& [name, group] : compactor.packs()) packs_.push_back({name, group});
  const auto files = VXS_TRY(files_.pack_names());
  for (const std::string& file : files) {
    if (!file.ends_with(".idx")) continue;
    const std::string name = file.substr(0, file.rfind('.'));
    const auto pack = std::ranges::find(packs_, name, &Pack::name);
    const bool is_live = pack != packs_.end();
    const bool is_unlabelled = is_live && pack->group == RepositoryFiles::kUnknownPackGroup;
    if (!is_unlabelled && VXS_TRY(is_intact(name))) continue;
    has_found_cause_ = true;
    if (is_live) pack->is_damaged = true;
  }
  VXS_TRY(compactor.remove_expired(PackCompactor::Clock::now() + PackCompactor::kGracePeriod));
  return {};
}

Result<void> Repair::set_aside_damaged_groups(ObjectStore& objects) {
  std::set<std::string, std::less<>> groups;
  Tier tier = Tier::kChanges;
  bool is_unlabelled = false;
  for (const Pack& pack : packs_) {
    if (!pack.is_damaged) continue;
    if (tier_of(pack.group) >= Tier::kChanges) groups.insert(pack.group);
    tier = std::min(tier, tier_of(pack.group));
    is_unlabelled |= pack.group == RepositoryFiles::kUnknownPackGroup;
  }
  // Most of the history depends on the rollups, so tolerate their damage if other damage explains
  // the failure. If it does not, the next failure leads here again.
  if (tier < Tier::kChanges && (groups.empty() || is_unlabelled)) {
    VXS_TRY(set_aside(objects, branch_and_dependents(tier)));
  }
  return set_aside(objects, [&groups](std::string_view group) { return groups.contains(group); });
}

Result<void> Repair::restart_branches(ObjectStore& objects) {
  ObjectId base;
  bool has_lost_base = false;
  for (const TierBranch& branch : kTierBranches) {
    const std::string state_file =
        branch.state_file == nullptr ? "" : std::string("vxenstored/") + branch.state_file;
    bool is_usable = !has_lost_base && VXS_TRY(is_valid_ref(objects, branch.ref));
    if (is_usable && !state_file.empty()) {
      is_usable = !VXS_TRY(files_.read_checked(state_file)).is_corrupt();
    }
    const ObjectId tip = files_.read_ref(branch.ref).value_or(ObjectId{});
    if (is_usable && !tip.is_null()) {
      is_usable = VXS_TRY(is_undamaged(read_whole_commit(objects, tip)));
      if (is_usable) base = tip;
    }
    if (is_usable) continue;
    has_found_cause_ = has_lost_base = true;
    VXS_TRY(set_aside(objects, branch_and_dependents(branch.tier)));
    VXS_TRY(files_.remove(state_file.empty() ? "vxenstored/last-seq" : state_file));
    VXS_TRY(base.is_null() ? files_.remove_ref(branch.ref) : files_.write_ref(branch.ref, base));
  }
  return {};
}

Result<void> Repair::remove_broken_refs(ObjectStore& objects) {
  const auto refs = VXS_TRY(own_refs());
  for (const std::string& name : refs) {
    if (VXS_TRY(is_valid_ref(objects, name))) continue;
    has_found_cause_ = true;
    const bool is_pin = name.starts_with(kPinRefPrefix);
    const std::string own_group =
        is_pin ? pin_pack_group(name.substr(kPinRefPrefix.size()))
               : std::string(kEpochGroupPrefix) + name.substr(name.rfind('/') + 1);
    const std::string copy_group = own_group + std::string(kCopyGroupSuffix);
    VXS_TRY(set_aside(objects, [&](std::string_view group) {
      return group == own_group || group == copy_group;
    }));
    VXS_TRY(files_.remove_ref(name));
    if (is_pin) ++removed_pins_;
  }
  return {};
}

Result<void> Repair::set_aside(ObjectStore& objects, const GroupFilter& filter) {
  const auto is_selected = [&filter](const Pack& pack) { return filter(pack.group); };
  if (std::ranges::none_of(packs_, is_selected)) return {};
  if (!state_->has_set_aside) {
    VXS_TRY(damaged_.discard_history());  // Keep only the part of the latest repair.
    state_->has_set_aside = true;
    VXS_TRY(state_->write(files_));
  }
  const auto refs = VXS_TRY(format_current_refs());
  VXS_TRY(damaged_.create_repository(refs));
  // Both would refer to the missing packs.
  VXS_TRY(files_.remove_commit_graph());
  VXS_TRY(files_.remove("objects/pack/multi-pack-index"));
  // Move the damaged packs last, so that a repair that resumes after a crash selects the same
  // groups.
  std::ranges::stable_sort(packs_, {}, &Pack::is_damaged);
  for (const Pack& pack : packs_) {
    if (is_selected(pack)) VXS_TRY(damaged_.take_pack(pack.name));
  }
  moved_packs_ += std::erase_if(packs_, is_selected);
  return objects.reopen();
}

Result<std::string> Repair::format_current_refs() {
  const auto names = VXS_TRY(files_.ref_names("refs/"));
  std::string text;
  for (const std::string& name : names) {
    const auto id = files_.read_ref("refs/" + name);
    if (id && "refs/" + name != RepositoryFiles::kMain) text += id->hex() + " refs/" + name + '\n';
  }
  // The ref of `main` may be the damaged file, whereas the recorded head has a checksum.
  const auto recorded = VXS_TRY(read_recorded_heads(files_));
  const ObjectId main = recorded.empty()
                            ? files_.read_ref(RepositoryFiles::kMain).value_or(ObjectId{})
                            : recorded.front().commit;
  if (!main.is_null()) text += main.hex() + ' ' + RepositoryFiles::kMain + '\n';
  return text;
}

}  // namespace vxs::store
