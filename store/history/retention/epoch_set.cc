#include "store/history/retention/epoch_set.hh"

#include <fmt/format.h>
#include <algorithm>
#include <cerrno>

#include "protocol/escape.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/damage_report.hh"
#include "store/history/format/epoch_links.hh"
#include "store/history/format/trailer.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/tree_copy.hh"

namespace vxs::store {

namespace {

/// Bounds the search for the root of an adopted history, during which the daemon sees no progress.
constexpr std::size_t kMaxCommitsToRoot = 200'000;
/// During replace(): the old head of `main`, and the new list, whose last epoch ends at the heads.
constexpr std::string_view kNextEpochsFile = "next-epochs";

std::int64_t commit_time_us(const ParsedCommit& commit) noexcept {
  return time_trailer(commit.message).value_or(commit.author_time * kSecondUs);
}

/// Returns the target of a ref, or null if it is missing or corrupt.
Result<ObjectId> read_intact_ref(RepositoryFiles& files, const std::string& name) {
  const auto id = files.read_ref(name);
  return id || id.error().kind != Error::Kind::kDamaged ? id : ObjectId{};
}

}  // namespace

Result<void> EpochSet::open() {
  VXS_TRY(resume_replacement());
  epochs_ = VXS_TRY(read_epochs(files_));
  if (epochs_.empty() || VXS_TRY(needs_adoption())) VXS_TRY(adopt());
  if (current().has_estimated_dates) VXS_TRY(extend_dates_to_heads());
  VXS_TRY(apply());  // Normally writes nothing, so that the history opens on a full disk.
  return extend_dates_to_heads();
}

Result<void> EpochSet::extend_dates_to_heads() {
  Epoch& epoch = epochs_.back();
  std::string text;
  for (const BranchIndex branch : kBranches) {
    const ObjectId head = VXS_TRY(read_intact_ref(files_, branch_ref(branch)));
    if (head.is_null()) continue;
    const auto commit = objects_.read_commit(head, text);
    if (!commit && commit.error().kind != Error::Kind::kDamaged)
      return tl::unexpected(commit.error());
    if (!commit) continue;
    if (branch == kMainBranch) head_time_us_ = commit_time_us(*commit);
    if (head == epoch.start.heads[branch]) continue;
    epoch.dates.extend_to(commit_time_us(*commit));
    // The committer date never decreases, so it also covers a head with an early date.
    if (epoch.has_estimated_dates)
      epoch.dates.add(epoch.dates.newest_us, commit->committer_time * kSecondUs);
  }
  return {};
}

void EpochSet::add_change(std::int64_t time_us, std::int64_t recorded_us) noexcept {
  epochs_.back().dates.add(time_us, recorded_us);
  head_time_us_ = time_us;
}

bool EpochSet::correct_dates(const AgeClock::Correction& correction, std::int64_t now_us) noexcept {
  bool has_changed = false;
  for (Epoch& epoch : epochs_) {
    for (std::int64_t* time_us : {&epoch.dates.first_recorded_us, &epoch.dates.last_recorded_us}) {
      const bool is_early =
          correction.by_us != 0 && *time_us >= correction.since_us - AgeClock::kToleranceUs;
      if (!is_early && *time_us <= now_us + AgeClock::kToleranceUs) continue;
      *time_us = std::min(*time_us + correction.by_us, now_us);
      has_changed = has_unsaved_dates_ = true;
    }
  }
  return has_changed;
}

Result<void> EpochSet::save_dates() {
  const EpochDates& dates = current().dates;
  EpochDates derived = saved_dates_;
  if (!derived.empty()) derived.extend_to(head_time_us_);
  const bool is_derivable =
      dates.last_recorded_us - derived.last_recorded_us <= AgeClock::kToleranceUs &&
      dates.newest_us - derived.newest_us <= AgeClock::kToleranceUs &&
      dates.oldest_us == saved_dates_.oldest_us;
  return is_derivable && !has_unsaved_dates_ ? Result<void>{} : save_list();
}

Result<void> EpochSet::save_list() {
  VXS_TRY(write_epochs(files_, epochs_));
  saved_dates_ = current().dates;
  has_unsaved_dates_ = false;
  return {};
}

bool EpochSet::is_epoch_marker(const ObjectId& commit) {
  std::string text;
  const auto parsed = objects_.read_commit(commit, text);
  return parsed && find_trailer(parsed->message, TrailerKey::kMarker) == kEpochMarker;
}

const Epoch* EpochSet::owner(EpochNumber packs) const noexcept {
  const auto epoch =
      std::ranges::find_if(epochs_, [packs](const Epoch& each) { return each.owns(packs); });
  return epoch == epochs_.end() ? nullptr : &*epoch;
}

std::uint64_t EpochSet::bytes(const Epoch& epoch) const {
  const auto aside = set_aside_bytes_.find(epoch.number);
  return aside == set_aside_bytes_.end() ? compactor_.bytes_in_use(epoch) : aside->second;
}

Result<bool> EpochSet::search(const std::function<bool(EpochNumber)>& is_selected,
                              const ObjectId& object) {
  const auto names = VXS_TRY(files_.pack_names());
  return search(names, is_selected, object);
}

Result<bool> EpochSet::search(std::span<const std::string> names,
                              const std::function<bool(EpochNumber)>& is_selected,
                              const ObjectId& object) {
  const std::string directory = files_.path() + "/objects/";
  for (const std::string& name : names) {
    if (!name.ends_with(".idx") || !is_selected(parse_epoch_file(name).epoch)) continue;
    auto found =
        pack_contains(files_.env(), directory + "pack/" + name.substr(0, name.rfind('.')), object);
    if (found ? *found : found.error().code != EIO) return found;  // Repair handles a bad sector.
  }
  return is_selected(0) && files_.env().exists(directory + object.hex().insert(2, "/"));
}

Result<bool> EpochSet::contains(const Epoch& epoch, const ObjectId& object) {
  // Try the known packs first. Listing the directory for each epoch would take quadratic time.
  for (const PackCompactor::Pack& pack : compactor_.packs()) {
    if (pack.epoch == epoch.number &&
        pack_contains(files_.env(), files_.path() + "/objects/pack/" + pack.name, object)
            .value_or(false))
      return true;
  }
  return search([&epoch](EpochNumber packs) { return epoch.owns(packs); }, object);
}

Result<EpochNumber> EpochSet::find(const ObjectId& object) {
  const auto names = VXS_TRY(files_.pack_names());
  std::map<const Epoch*, std::vector<std::string>> packs;
  for (const std::string& name : names) packs[owner(parse_epoch_file(name).epoch)].push_back(name);
  for (const Epoch& epoch : epochs_) {
    if (epoch.is_set_aside) continue;
    if (VXS_TRY(search(packs[&epoch], std::bind_front(&Epoch::owns, &epoch), object)))
      return epoch.number;
  }
  return EpochNumber{0};
}

Result<bool> EpochSet::needs_adoption() {
  std::vector<ObjectId> needed{current().start.heads[kMainBranch]};
  for (const BranchIndex branch : kBranches) {
    const ObjectId head = VXS_TRY(read_intact_ref(files_, branch_ref(branch)));
    needed.push_back(head);
  }
  for (const ObjectId& commit : needed) {
    // An adopted epoch that has ended does not own the commits that were fetched since.
    const auto is_unowned = [&](EpochNumber packs) {
      const Epoch* epoch = owner(packs);
      return epoch == nullptr || (packs == 0 && std::ranges::count(epoch->end.heads, commit) == 0);
    };
    if (!commit.is_null() && VXS_TRY(search(is_unowned, commit)) &&
        !VXS_TRY(contains(current(), commit)))
      return true;
  }
  return false;
}

Result<void> EpochSet::adopt() {
  EpochNumber highest = epochs_.empty() ? 0 : current().number;
  for (const auto& pack : compactor_.packs()) {
    highest = std::max(highest, pack.epoch);
    // Otherwise `git gc` would remove the objects that a later epoch has too.
    if (pack.epoch == 0) VXS_TRY(files_.replace_file("objects/pack/" + pack.name + ".keep", ""));
  }
  const auto refs = VXS_TRY(files_.ref_names("refs/"));
  for (const std::string& name : refs) {
    if (("refs/" + name).starts_with(kEpochRefPrefix))
      highest = std::max(highest, epoch_of_ref(name));
  }
  const std::int64_t time_us = VXS_TRY(find_oldest_time());
  epochs_ = {{.number = highest + 1,
              .start = {.time_us = time_us},
              .is_adopted = !refs.empty() || !compactor_.packs().empty(),
              .dates = {time_us, time_us, time_us, time_us},
              .has_estimated_dates = true}};
  return {};
}

Result<std::int64_t> EpochSet::find_oldest_time() {
  const auto shallow = VXS_TRY(files_.read_shallow());
  ObjectId id = VXS_TRY(read_intact_ref(files_, RepositoryFiles::kMain));
  std::int64_t time_us = 0;
  std::string text;
  for (std::size_t i = 0; i < kMaxCommitsToRoot && !id.is_null(); ++i) {
    const auto commit = objects_.read_commit(id, text);
    if (!commit) break;
    time_us = commit_time_us(*commit);
    id = commit->parents.empty() || shallow.contains(id) ? ObjectId{} : commit->parents[0];
  }
  return time_us;
}

Result<EpochBoundary> EpochSet::copy_heads(const BranchHeads& heads) {
  EpochBoundary boundary{.heads = heads};
  std::string text;
  for (const BranchIndex branch : kBranches) {
    if (branch != kMainBranch && heads[branch].is_null()) continue;
    const ParsedCommit commit = VXS_TRY(objects_.read_commit(heads[branch], text));
    objects_.pack().add(heads[branch], ObjectType::kCommit, text);
    VXS_TRY(copy_tree(objects_, commit.tree));
    if (branch != kMainBranch) continue;
    boundary.seq = newest_seq_trailer(commit.message);
    boundary.time_us = commit_time_us(commit);
  }
  return boundary;
}

Result<void> EpochSet::start_next(const EpochBoundary& boundary) {
  // A killed writer may have updated a branch without making that durable.
  VXS_TRY(files_.sync_directory(files_.path() + "/refs/heads"));
  Epoch next{.number = current().number + 1, .start = boundary};
  // Any other commit describes a change, so its copy must expire too.
  if (!is_epoch_marker(boundary.heads[kMainBranch]))
    next.dates.add(boundary.time_us, current().dates.last_recorded_us);
  const auto pack = VXS_TRY(objects_.pack().finish(objects_.hasher()));
  VXS_TRY(compactor_.publish_pack(pack, next.number));
  objects_.pack().reset();
  next.tree_bytes = bytes(next);
  epochs_.back().end = boundary;
  epochs_.push_back(next);
  return save_list();
}

Result<void> EpochSet::restart_after(const EpochBoundary& lost) {
  epochs_.back().end = lost;
  epochs_.back().is_set_aside = true;
  epochs_.push_back({.number = current().number + 1, .start = {.seq = std::max<Seq>(lost.seq, 1)}});
  return apply_removal("set aside",
                       std::array{MissingPeriod::of(ended().back(), LossCause::kDamage)});
}

Result<void> EpochSet::set_start(const EpochBoundary& start) {
  epochs_.back().start = start;
  return apply();
}

Result<void> EpochSet::drop(const std::set<EpochNumber>& numbers, LossCause cause) {
  if (VXS_TRY(needs_adoption()))
    return io_error("cannot expire history: another program has moved its objects");
  std::vector<MissingPeriod> periods;
  for (const Epoch& epoch : ended()) {
    if (numbers.contains(epoch.number))
      periods.push_back(MissingPeriod::of(epoch, epoch.is_set_aside ? LossCause::kDamage : cause));
  }
  std::erase_if(epochs_, [&numbers, newest = current().number](const Epoch& epoch) {
    return epoch.number != newest && numbers.contains(epoch.number);
  });
  return apply_removal("deleted", periods);
}

Result<void> EpochSet::set_aside(const std::set<EpochNumber>& numbers) {
  std::vector<MissingPeriod> periods;
  for (Epoch& epoch : epochs_) {
    if (&epoch == &current() || !numbers.contains(epoch.number) || epoch.is_set_aside) continue;
    epoch.is_set_aside = true;
    periods.push_back(MissingPeriod::of(epoch, LossCause::kDamage));
  }
  return apply_removal("set aside", periods);
}

Result<void> EpochSet::apply_removal(std::string_view verb,
                                     std::span<const MissingPeriod> periods) {
  // The record comes first, so that a crash cannot lose it, unless it might take the last blocks
  // that the removal needs. Without it, readers report an unknown reason.
  constexpr std::uint64_t kAmpleBytes = 256U << 10U;
  if (files_.env().space(files_.path()).free < kAmpleBytes) (void)files_.remove(kSpareFile);
  const DiskSpace space = files_.env().space(files_.path());
  const bool is_recorded =
      (space.total == 0 || space.free >= kAmpleBytes) && record_missing_periods(files_, periods);
  VXS_TRY(save_list());
  for (const MissingPeriod& period : periods) {
    if (log_) log_(fmt::format("history: {} an epoch with {}", verb, period.describe()));
  }
  auto applied = match_list();
  if (!is_recorded) (void)record_missing_periods(files_, periods);
  return applied;
}

Result<void> EpochSet::apply() {
  VXS_TRY(save_list());
  return match_list();
}

Result<void> EpochSet::replace(std::vector<Epoch> epochs, const RecordedHead& head) {
  // Heads that are outside the current epoch would look like damage.
  if (epochs.back().number != current().number ||
      epochs.back().start.heads != current().start.heads ||
      epochs.back().is_adopted != current().is_adopted) {
    const ObjectId old = VXS_TRY(read_intact_ref(files_, RepositoryFiles::kMain));
    epochs.back().end = {.seq = head.seq, .heads = head.heads};
    VXS_TRY(files_.write_state(kNextEpochsFile, old.hex() + '\n' + format_epochs(epochs)));
  }
  epochs_ = std::move(epochs);
  epochs_.back().end = {};
  VXS_TRY(move_heads(head));
  return match_list();
}

Result<void> EpochSet::resume_replacement() {
  const std::string text = VXS_TRY(files_.read_verified_state(kNextEpochsFile));
  std::string_view rest = text;
  const auto old = ObjectId::from_hex(consume_until(rest, '\n'));
  epochs_ = parse_epochs(rest);
  if (epochs_.empty()) return {};
  const EpochBoundary end = std::exchange(epochs_.back().end, {});
  const ObjectId main = VXS_TRY(read_intact_ref(files_, RepositoryFiles::kMain));
  if (main == old || main == end.heads[kMainBranch]) {
    // The killed process may have moved a branch without making that durable.
    VXS_TRY(files_.sync_directory(files_.path() + "/refs/heads"));
    return move_heads({end.heads, end.seq});
  }
  // The history has continued without the replacement, which is therefore obsolete.
  return files_.remove(fmt::format("vxenstored/{}", kNextEpochsFile));
}

Result<void> EpochSet::move_heads(const RecordedHead& head) {
  auto shallow = VXS_TRY(link_epochs(files_, objects_, epochs_)).shallow;
  auto old_shallow = VXS_TRY(files_.read_shallow());
  shallow.merge(old_shallow);
  VXS_TRY(files_.write_shallow(shallow));
  const auto recorded = VXS_TRY(read_recorded_heads(files_));
  if (recorded.empty() || recorded[0].format() != head.format())
    VXS_TRY(files_.write_state("last-seq", head.format()));
  for (const BranchIndex branch : kBranches) {
    const std::string name = branch_ref(branch);
    const ObjectId& id = head.heads[branch];
    if (files_.read_ref(name) != id)
      VXS_TRY(id.is_null() ? files_.remove_ref(name) : files_.write_ref(name, id));
  }
  VXS_TRY(save_list());
  const std::string next = fmt::format("{}/vxenstored/{}", files_.path(), kNextEpochsFile);
  if (!files_.env().exists(next)) return {};
  VXS_TRY(files_.env().remove_file(next));
  return files_.sync_directory(files_.path() + "/vxenstored");
}

Result<void> EpochSet::match_list() {
  const auto [shallow, refs] = VXS_TRY(link_epochs(files_, objects_, epochs_));
  VXS_TRY(update_refs(refs));
  // A commit-graph would contradict the boundary.
  if (files_.read_shallow() != shallow) VXS_TRY(files_.remove_object_caches());
  VXS_TRY(files_.write_shallow(shallow));
  VXS_TRY(remove_packs());
  return update_damaged_directory();
}

Result<void> EpochSet::update_refs(const Refs& epoch_refs) {
  for (const auto& [name, id] : epoch_refs) {
    if (files_.read_ref(name) != id) VXS_TRY(files_.write_ref(name, id));
  }
  const auto names = VXS_TRY(files_.ref_names("refs/"));
  for (const std::string& suffix : names) {
    const std::string name = "refs/" + suffix;
    if (epoch_refs.contains(name) || name == branch_ref(kMainBranch) ||
        name == branch_ref(kFailedBranch))
      continue;
    const bool is_epoch_ref = name.starts_with(kEpochRefPrefix);
    const ObjectId id = VXS_TRY(read_intact_ref(files_, name));
    const EpochNumber epoch = VXS_TRY(find(id));
    // An adopted epoch can contain holes, and thus the refs of earlier epochs.
    if (epoch != 0 && (!is_epoch_ref || (owner(epoch)->is_adopted && epoch_of_ref(name) < epoch)))
      continue;
    VXS_TRY(files_.remove_ref(name));
    if (!is_epoch_ref) {
      warnings_.push_back("history: removed " + protocol::escaped(name) +
                          ", because its commit is no longer in the history");
    }
  }
  return {};
}

Result<void> EpochSet::remove_packs() {
  const auto is_removed = [this](EpochNumber packs) {
    const Epoch* epoch = owner(packs);
    return epoch == nullptr || epoch->is_set_aside;
  };
  // Unless they were adopted, foreign objects are copies that `git gc` made of any epoch's objects.
  if (is_removed(0)) VXS_TRY(remove_loose_objects());
  compactor_.forget(is_removed);
  auto names = VXS_TRY(files_.pack_names());
  std::erase_if(names,
                [&](const std::string& name) { return !is_removed(parse_epoch_file(name).epoch); });
  if (names.empty()) return {};
  VXS_TRY(files_.remove_object_caches());
  // Git ignores a pack that lacks a file. Move the data first, because a restart deletes the rest.
  std::ranges::partition(names, [](const std::string& name) { return name.ends_with(".pack"); });
  const std::string directory = files_.path() + "/objects/pack";
  const std::string aside = fmt::format("{}/{}/objects/pack", files_.path(), kDamagedDirectory);
  for (const std::string& name : names) {
    if (owner(parse_epoch_file(name).epoch) != nullptr && name.starts_with("pack-")) {
      VXS_TRY(files_.env().make_directories(aside));
      VXS_TRY(files_.env().rename_file(fmt::format("{}/{}", directory, name),
                                       fmt::format("{}/{}", aside, name)));
    } else {
      VXS_TRY(files_.remove("objects/pack/" + name));
    }
  }
  objects_.close();  // An open pack would keep its disk space.
  return files_.sync_directory(directory);
}

Result<void> EpochSet::remove_loose_objects() {
  const auto directories = VXS_TRY(files_.list("objects"));
  for (const std::string& directory : directories) {
    if (directory.size() != 2) continue;
    const auto names = VXS_TRY(files_.list("objects/" + directory));
    for (const std::string& name : names)
      VXS_TRY(files_.remove(fmt::format("objects/{}/{}", directory, name)));
    if (!names.empty()) VXS_TRY(files_.sync_directory(files_.path() + "/objects/" + directory));
  }
  return {};
}

Result<void> EpochSet::update_damaged_directory() {
  set_aside_bytes_.clear();
  const std::string directory = std::string(kDamagedDirectory) + "/objects/pack/";
  const auto names = VXS_TRY(files_.list(directory));
  for (const std::string& name : names) {
    const Epoch* epoch = owner(parse_epoch_file(name).epoch);
    if (epoch != nullptr && epoch->is_set_aside) {
      set_aside_bytes_[epoch->number] += files_.file_size(directory + name).value_or(0);
    } else {
      VXS_TRY(files_.remove(directory + name));
      VXS_TRY(files_.sync_directory(files_.path() + '/' + directory));  // It may hold a secret.
    }
  }
  return {};
}

}  // namespace vxs::store
