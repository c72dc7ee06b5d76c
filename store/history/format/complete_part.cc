#include "store/history/format/complete_part.hh"

#include <algorithm>
#include <cerrno>
#include <functional>
#include <iterator>
#include <numeric>
#include <utility>

#include "store/history/format/commit_message.hh"
#include "store/history/format/epoch_scan.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {
namespace {

/// Compaction merges only the packs of the current epoch and of the one that has just ended.
constexpr std::size_t kCompactedEpochs = 2;
/// An adopted epoch can have any length, but only its newest commits are in packs that change.
constexpr std::size_t kMaxAdoptedCommitsChecked = 200'000;

/// Returns true if two different IDs are so similar that one is a corrupt form of the other.
bool is_corrupt_form_of(const ObjectId& id, const ObjectId& other) {
  const std::size_t equal_bytes =
      std::inner_product(id.bytes.begin(), id.bytes.end(), other.bytes.begin(), std::size_t{0},
                         std::plus<>(), std::equal_to<>());
  return id != other && !id.is_null() && equal_bytes > ObjectId::kSize / 2;
}

class CompletePartSearch {
 public:
  CompletePartSearch(RepositoryFiles& files, ObjectStore& objects)
      : files_(files), objects_(objects) {}

  Result<std::optional<CompletePart>> run() {
    listed_ = VXS_TRY(read_epochs(files_));
    if (listed_.empty() || is_pool_copy(files_)) return std::nullopt;
    VXS_TRY(read_files());
    VXS_TRY(find_unlisted_epochs());
    const std::set<EpochNumber> suspects = find_suspects();
    if (failure_) return tl::unexpected(*failure_);
    // The writer would delete unlisted epochs, so it needs their list even if there is damage.
    if (unlisted_.empty() && (has_other_fault_ || VXS_TRY(has_corrupt_pack(suspects))))
      return std::nullopt;

    for (const Epoch& epoch : listed_) {
      if (suspects.contains(epoch.number)) {
        VXS_TRY(add_scanned(epoch, true));
      } else {
        part_.epochs.push_back(epoch);
      }
    }
    for (const EpochNumber number : unlisted_) VXS_TRY(add_scanned({.number = number}, false));
    if (std::ranges::all_of(part_.epochs, &Epoch::is_set_aside)) return std::nullopt;
    part_.head = {heads_, part_.is_main_behind ? recorded_[0].seq : 0, recorded_[0].boot_id};
    part_.latest = heads_[kMainBranch];
    if (suspects.contains(listed_.back().number)) find_head();
    part_.has_unlisted_epochs = !unlisted_.empty();
    // Only last-seq shows the writer that `failed` is ahead of `main`.
    const bool is_record_outdated =
        recorded_line() == nullptr && part_.head.seq > seq_of(heads_[kMainBranch]);
    part_.changes_epochs_or_heads = is_record_outdated || part_.head.heads != heads_ ||
                                    format_epochs(part_.epochs) != format_epochs(listed_);
    const bool has_same_links = VXS_TRY(find_links());
    if (failure_) return tl::unexpected(*failure_);
    if (has_same_links && !part_.changes_epochs_or_heads && !part_.is_main_behind)
      return std::nullopt;
    return std::move(part_);
  }

 private:
  /// Returns nullopt if the commit is missing or corrupt. The result is valid until the next call.
  std::optional<ParsedCommit> read_commit(const ObjectId& id) {
    if (id.is_null()) return std::nullopt;
    auto commit = objects_.read_commit(id, text_);
    if (!commit && commit.error().kind != Error::Kind::kDamaged) failure_ = commit.error();
    return commit ? std::optional(*std::move(commit)) : std::nullopt;
  }

  Seq seq_of(const ObjectId& id) {
    const auto commit = read_commit(id);
    return commit ? newest_seq_trailer(commit->message) : 0;
  }

  [[nodiscard]] std::vector<std::string> packs(const Epoch& epoch) const {
    return packs_of_epoch(files_, pack_names_, epoch);
  }

  bool is_in_packs(std::span<const std::string> stems, const ObjectId& id) {
    return std::ranges::any_of(stems, [&](const std::string& stem) {
      const auto found = pack_contains(files_.env(), stem, id);
      if (!found && found.error().code != EIO) failure_ = found.error();
      return found.value_or(false);
    });
  }

  /// Returns true if only Git's own packs or loose objects have the commit, as after a fetch.
  bool is_foreign(const ObjectId& id) {
    auto own = packs({.number = ~EpochNumber{0}, .is_adopted = true});
    const auto foreign = packs({});
    std::erase_if(own, [&](const auto& stem) { return std::ranges::count(foreign, stem) != 0; });
    return read_commit(id) && !is_in_packs(own, id);
  }

  bool contains(const Epoch& epoch, const BranchHeads& heads) {
    const auto stems = packs(epoch);
    return std::ranges::all_of(heads, [&](const ObjectId& id) {
      if (id.is_null() || is_in_packs(stems, id)) return true;
      if (!is_foreign(id)) return false;
      has_other_fault_ = has_other_fault_ || !epoch.is_adopted;  // The writer adopts the objects.
      return epoch.is_adopted;
    });
  }

  Result<void> read_files() {
    pack_names_ = VXS_TRY(files_.pack_names());
    std::ranges::sort(pack_names_);
    shallow_ = VXS_TRY(files_.read_shallow());
    recorded_ = VXS_TRY(read_recorded_heads(files_));
    if (recorded_.empty()) recorded_.emplace_back();
    const auto names = VXS_TRY(files_.ref_names("refs/"));
    for (const std::string& name : names) {
      const auto id = files_.read_ref("refs/" + name);
      if (!id && id.error().kind != Error::Kind::kDamaged) return tl::unexpected(id.error());
      if (id) refs_["refs/" + name] = *id;
      has_other_fault_ = has_other_fault_ || (!id && name.starts_with("heads/"));
    }
    for (const BranchIndex branch : kBranches) {
      const auto ref = refs_.find(branch_ref(branch));
      if (ref != refs_.end()) heads_[branch] = ref->second;
      if (is_corrupt_form_of(heads_[branch], recorded_[0].heads[branch])) has_other_fault_ = true;
    }
    if (heads_[kMainBranch].is_null() || is_snapshot_interrupted()) has_other_fault_ = true;
    // A crash or a copy can leave `main` one publication behind last-seq.
    if (const RecordedHead* line = recorded_line(); line != nullptr && line != recorded_.data() &&
                                                    !listed_.back().awaits_snapshot() &&
                                                    contains(listed_.back(), recorded_[0].heads)) {
      heads_[kMainBranch] = recorded_[0].heads[kMainBranch];
      part_.is_main_behind = true;
    }
    // A crash can leave `failed` behind (Branches::publish()).
    if (const RecordedHead* line = recorded_line();
        line != nullptr && seq_of(line->heads[kFailedBranch]) > seq_of(heads_[kFailedBranch]) &&
        (heads_[kFailedBranch].is_null() || read_commit(heads_[kFailedBranch])))
      heads_ = line->heads;
    return {};
  }

  /// Returns the line of last-seq for the ref of `main`, or nullptr.
  [[nodiscard]] const RecordedHead* recorded_line() const {
    const auto line = std::ranges::find(recorded_, heads_[kMainBranch],
                                        [](const auto& each) { return each.heads[kMainBranch]; });
    return line == recorded_.end() ? nullptr : &*line;
  }

  /// Returns true if a crash has interrupted the publication of the snapshot of a repair.
  bool is_snapshot_interrupted() {
    const EpochBoundary& start = listed_.back().start;
    const auto first = read_commit(start.heads[kMainBranch]);
    return first && first->parents == std::vector{heads_[kMainBranch]} &&
           gap_trailer(first->message) && recorded_[0].seq <= start.seq;
  }

  Result<void> find_unlisted_epochs() {
    unlisted_ = VXS_TRY(unlisted_epochs(files_, listed_));
    std::erase_if(unlisted_, [&](EpochNumber number) { return packs({number}).empty(); });
    // EpochSet::start_next() publishes its copy of the heads before it saves the list.
    const Epoch next{.number = listed_.back().number + 1};
    if (unlisted_ != std::set{next.number} || !is_in_packs(packs(next), heads_[kMainBranch]))
      return {};
    const auto scan = VXS_TRY(EpochScan::read(files_.env(), objects_, packs(next)));
    if (!scan.has_child_of(heads_[kMainBranch]) && !scan.has_child_of(heads_[kFailedBranch]) &&
        scan.newest_seq(kFailedBranch) <= seq_of(heads_[kFailedBranch]))
      unlisted_.clear();
    return {};
  }

  /// Returns true if another file proves that the refs of the branches are outdated.
  bool are_heads_outdated() {
    const Epoch& current = listed_.back();
    const Seq main_seq = seq_of(heads_[kMainBranch]);
    const RecordedHead* const line = recorded_line();
    if ((recorded_[0].seq > main_seq || line == recorded_.data()) &&
        (line == nullptr || !contains(current, recorded_[0].heads)))
      return true;
    if (heads_[kFailedBranch].is_null() && !current.start.heads[kFailedBranch].is_null())
      return true;
    const Seq reached = line == nullptr ? main_seq : line->seq;
    return std::ranges::any_of(refs_, [&](const auto& ref) {
      return (ref.first.starts_with(kPinRefPrefix) || ref.first == branch_ref(kFailedBranch)) &&
             seq_of(ref.second) > reached;
    });
  }

  /// Returns true if no commit between the start of the epoch and `heads` is missing.
  bool has_whole_chains(const Epoch& epoch, const BranchHeads& heads) {
    for (const BranchIndex branch : kBranches) {
      std::size_t count = 0;
      for (ObjectId id = heads[branch]; !id.is_null() && id != epoch.start.heads[branch];) {
        const auto commit = read_commit(id);
        if (!commit) return false;
        if (epoch.is_adopted && (shallow_.contains(id) || ++count > kMaxAdoptedCommitsChecked))
          break;
        id = commit->parents.empty() ? ObjectId{} : commit->parents[0];
      }
    }
    return true;
  }

  /// Returns the listed epochs that must be scanned.
  std::set<EpochNumber> find_suspects() {
    const bool was_live = files_.env().exists(files_.path() + "/vxenstored/socket");
    std::set<EpochNumber> suspects;
    if (!unlisted_.empty()) suspects.insert(listed_.back().number);
    for (std::size_t i = 0; i < listed_.size(); ++i) {
      const Epoch& epoch = listed_[i];
      if (epoch.is_set_aside || epoch.awaits_snapshot()) continue;
      const bool is_current = i + 1 == listed_.size();
      const BranchHeads& end = is_current ? heads_ : epoch.end.heads;
      // An expiry can remove a pack between the first and the last one.
      const bool may_have_hole =
          was_live && (i + kCompactedEpochs >= listed_.size() || packs(epoch).size() > 2);
      if (!contains(epoch, epoch.start.heads) || !contains(epoch, end) ||
          (is_current && are_heads_outdated()) || (may_have_hole && !has_whole_chains(epoch, end)))
        suspects.insert(epoch.number);
    }
    return suspects;
  }

  Result<bool> has_corrupt_pack(const std::set<EpochNumber>& suspects) {
    ObjectHasher hasher;
    for (const Epoch& epoch : listed_) {
      if (!suspects.contains(epoch.number)) continue;
      for (const std::string& stem : packs(epoch)) {
        const auto verified = verify_pack(files_.env(), stem, hasher);
        if (verified) continue;
        const Error& error = verified.error();
        if (error.kind == Error::Kind::kDamaged || error.code == EIO) return true;
        return tl::unexpected(error);
      }
    }
    return false;
  }

  /// Sets the start of an epoch for which the list has none. Returns false if it is missing.
  Result<bool> find_start(Epoch& epoch, const EpochScan& scan) {
    const auto start = VXS_TRY(scan.find_start(files_.env()));
    if (part_.epochs.empty()) {
      epoch.start = start.value_or(epoch.start);
      return start.has_value();
    }
    Epoch& previous = part_.epochs.back();
    epoch.tree_bytes = previous.tree_bytes;
    epoch.start = start.value_or(EpochBoundary{previous.end.seq, previous.end.time_us});
    epoch.dates.add(epoch.start.time_us,
                    std::max(epoch.start.time_us, previous.dates.last_recorded_us));
    if (last_scanned_ != previous.number || !last_scan_) return start.has_value();
    if (start) previous.end = last_scan_->end(start->heads);
    // An adopted epoch does not start with a copy, so it needs the older packs.
    if (!start && last_scan_->is_complete(scan.oldest_parent()) && part_.lost_periods.empty() &&
        !has_forgotten_epoch_) {
      epoch.is_adopted = true;
      epoch.start = {.time_us = part_.epochs.front().start.time_us};
    }
    return start || epoch.is_adopted;
  }

  /// Adds the complete part of an epoch to the result.
  Result<void> add_scanned(Epoch epoch, bool is_listed) {
    const bool has_packs = !packs(epoch).empty();
    const bool is_ended = is_listed && epoch.number != listed_.back().number;
    // An outdated list has epochs that have expired since.
    if (!has_packs && !unlisted_.empty()) {
      has_forgotten_epoch_ = true;
      return {};
    }
    auto scan = VXS_TRY(EpochScan::read(files_.env(), objects_, packs(epoch)));
    bool has_start = true;
    if (!is_listed || epoch.awaits_snapshot()) {
      has_start = VXS_TRY(find_start(epoch, scan));
      if (epoch.is_adopted) {
        part_.epochs.clear();
        scan = VXS_TRY(EpochScan::read(files_.env(), objects_, packs(epoch)));
      }
    }
    if (has_start) scan.mark_complete(epoch, shallow_);
    const EpochBoundary end = scan.end(epoch.end.heads);
    MissingPeriod lost = MissingPeriod::of(epoch, LossCause::kDamage);
    epoch.is_set_aside = end.heads[kMainBranch].is_null();
    if (!epoch.is_set_aside) {
      lost.first = end.seq + 1;
      lost.start_us = end.time_us;
      epoch.end = end;
    } else if (!is_ended) {
      lost.last = epoch.end.seq = std::max(epoch.start.seq, scan.newest_seq(kMainBranch));
    }
    if (lost.first <= lost.last) part_.lost_periods.push_back(lost);
    const bool is_last = epoch.number == (unlisted_.empty() ? listed_.back().number  //
                                                            : *unlisted_.rbegin());
    if (!is_ended && !is_last && end.time_us > epoch.dates.newest_us)
      epoch.dates.extend_to(end.time_us);

    for (const BranchIndex branch : kBranches) {
      newest_packed_[branch] = std::max(newest_packed_[branch], scan.newest_seq(branch));
      is_superseded_[branch] = is_superseded_[branch] || scan.has_child_of(heads_[branch]);
    }
    for (const auto& [name, id] : refs_) {
      if (scan.is_incomplete(id)) incomplete_.insert(id);
      if (scan.is_complete(id)) incomplete_.erase(id);
    }
    last_scan_ = std::move(scan);
    last_scanned_ = epoch.is_set_aside ? 0 : epoch.number;
    part_.epochs.push_back(epoch);
    return {};
  }

  /// Returns true if any file refers to a commit of `branch` after `head`.
  bool is_branch_cut(BranchIndex branch, const ObjectId& head) {
    const Seq seq = seq_of(head);
    const auto is_later = [&](const ObjectId& id) {
      if (id.is_null() || read_commit(id)) return seq_of(id) > seq;
      // The commit may also be missing because the ref is old, and its epoch has expired.
      const auto line =
          std::ranges::find(recorded_, id, [&](const auto& each) { return each.heads[branch]; });
      if (line == recorded_.end()) return !is_superseded_[branch];
      return line->seq > seq && line->seq >= last_complete_epoch().start.seq;
    };
    return is_later(heads_[branch]) || is_later(recorded_[0].heads[branch]) ||
           newest_packed_[branch] > seq ||
           (branch == kMainBranch && listed_.back().start.seq > seq);
  }

  Epoch& last_complete_epoch() {
    return *std::find_if(part_.epochs.rbegin(), part_.epochs.rend(),
                         std::not_fn(&Epoch::is_set_aside));
  }

  /// Moves the heads to the end of the last epoch that has complete commits.
  void find_head() {
    std::vector<Epoch>& epochs = part_.epochs;
    while (epochs.back().is_set_aside && packs(epochs.back()).empty()) epochs.pop_back();
    const EpochBoundary& end = part_.end = last_complete_epoch().end;
    std::erase_if(part_.lost_periods, [&](const auto& period) { return period.first > end.seq; });
    RecordedHead& head = part_.head;
    head = {end.heads, std::max(recorded_[0].seq, listed_.back().start.seq)};
    if (recorded_[0].heads == end.heads) head.boot_id = recorded_[0].boot_id;
    for (const BranchIndex branch : kBranches) {
      const ObjectId& ref = heads_[branch];
      if (is_foreign(ref) && seq_of(ref) > seq_of(end.heads[branch])) head.heads[branch] = ref;
      head.seq = std::max({head.seq, seq_of(ref), seq_of(head.heads[branch])});
      // This must agree with newest_history_seq(), which scans only such epochs.
      if (!unlisted_.empty()) head.seq = std::max(head.seq, newest_packed_[branch]);
    }
    const bool is_main_cut = is_branch_cut(kMainBranch, head.heads[kMainBranch]);
    part_.lacks_newest = is_main_cut || epochs.back().is_set_aside ||
                         is_branch_cut(kFailedBranch, head.heads[kFailedBranch]);
    if (!is_main_cut) {
      part_.latest = head.heads[kMainBranch];
    } else if (recorded_line() != recorded_.data() || is_branch_cut(kMainBranch, part_.latest)) {
      part_.latest = {};
    }
    if (!part_.lacks_newest) {
      epochs.back().end = {};
      return;
    }
    Epoch& last = epochs.back();
    if (last.end.time_us > last.dates.newest_us) last.dates.extend_to(last.end.time_us);
    epochs.push_back({.number = last.number + 1, .start = {std::max(head.seq, end.seq + 1)}});
  }

  /// Sets the links of the result. Returns true if they equal those in the files.
  Result<bool> find_links() {
    EpochLinks& links = part_.links = VXS_TRY(link_epochs(files_, objects_, part_.epochs));
    std::vector<std::string> kept_packs;
    for (const Epoch& epoch : part_.epochs) {
      if (!epoch.is_set_aside) std::ranges::move(packs(epoch), std::back_inserter(kept_packs));
    }
    const auto adopted = std::ranges::find_if(part_.epochs, &Epoch::is_adopted);
    for (const auto& [name, id] : refs_) {
      bool is_kept = true;
      if (name.starts_with(kEpochRefPrefix)) {
        is_kept = adopted != part_.epochs.end() && epoch_of_ref(name) < adopted->number;
      } else if (name.starts_with(kPinRefPrefix)) {
        is_kept = !incomplete_.contains(id) && (is_in_packs(kept_packs, id) || is_foreign(id));
        if (!is_kept) part_.lost_pins.push_back(name);
      }
      if (is_kept) links.refs.emplace(name, id);
    }
    const bool is_same = links.refs == refs_ && links.shallow == shallow_;
    for (const BranchIndex branch : kBranches) {
      links.refs.erase(branch_ref(branch));
      const ObjectId& id = part_.head.heads[branch];
      if (!id.is_null()) links.refs[branch_ref(branch)] = id;
    }
    return is_same;
  }

  RepositoryFiles& files_;
  ObjectStore& objects_;
  std::string text_;
  std::optional<Error> failure_;  // A read error, which must not be mistaken for a missing commit.

  // The contents of the files.
  std::vector<Epoch> listed_;
  std::set<EpochNumber> unlisted_;
  std::vector<std::string> pack_names_;
  std::set<ObjectId> shallow_;
  std::vector<RecordedHead> recorded_;  // Has at least one line, which may be empty.
  std::map<std::string, ObjectId> refs_;
  BranchHeads heads_{};
  bool has_other_fault_ = false;  // No copy can cause it, so it is left to the writer's repair.

  // The results of the scans.
  std::optional<EpochScan> last_scan_;
  EpochNumber last_scanned_ = 0;  // Its epoch, or 0 if that has no complete commits.
  std::array<Seq, kBranches.size()> newest_packed_{};
  std::array<bool, kBranches.size()> is_superseded_{};  // A later commit follows the ref.
  std::set<ObjectId> incomplete_;                       // Among the targets of the refs.
  bool has_forgotten_epoch_ = false;
  CompletePart part_;
};

}  // namespace

Result<std::optional<CompletePart>> find_complete_part(RepositoryFiles& files,
                                                       ObjectStore& objects) {
  return CompletePartSearch(files, objects).run();
}

}  // namespace vxs::store
