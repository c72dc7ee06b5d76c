#include "replication/copies/worker/reconcile.hh"

#include <fmt/format.h>
#include <algorithm>

#include "store/history/index/indexer.hh"
#include "store/history/writer/redaction_rules.hh"

namespace vxs::replication::copy_worker {

namespace {

/// How an epoch of the copy compares with the source.
enum class Match : std::uint8_t {
  kShared,  ///< The source has all of it.
  kAhead,   ///< The source has only its beginning.
  kUnseen,  ///< The source has not copied it, or has set it aside as damaged.
  kDeleted,
  kDiverged,
};

store::EpochNumber newest_number(const EpochNumbers& sizes) {
  return sizes.empty() ? 0 : sizes.rbegin()->first;
}

/// Returns true if a history with these periods once had one of `epochs`. A reinstalled host uses
/// the same numbers, but at other times.
bool accounts_for(std::span<const store::MissingPeriod> periods,
                  std::span<const store::Epoch> epochs) {
  return std::ranges::any_of(periods, [&](const store::MissingPeriod& period) {
    return store::removes_epochs(period.cause) &&
           std::ranges::any_of(epochs, [&](const store::Epoch& epoch) {
             return period.first <= epoch.end.seq + 1 && epoch.end.seq <= period.last &&
                    period.start_us <= epoch.end.time_us &&
                    (period.end_us == 0 || epoch.end.time_us <= period.end_us);
           });
  });
}

class Reconciler {
 public:
  Reconciler(Copy& copy, Source& source, bool is_ha_store)
      : copy_(copy),
        source_(source),
        manifest_(source.manifest()),
        is_ha_store_(is_ha_store),
        missing_(store::read_missing_periods(copy.files())) {}

  Result<SourceStatus> run() {
    // 1. Compare each epoch with the source.
    rules_ = VXS_TRY(read_rules(copy_.files()));
    for (const store::Epoch& epoch : copy_.epochs()) {
      const Match match = VXS_TRY(compare(epoch));
      matches_[epoch.number] = match;
      copy_.progress().sizes.try_emplace(epoch.number);
    }
    VXS_TRY(find_common_commits());
    // 2. Decide which side prevails. The repository is unchanged until step 3.
    const bool is_related = has(Match::kShared) || has(Match::kAhead) || !rewound_.empty() ||
                            accounts_for(manifest_.missing, copy_.epochs()) ||
                            (manifest_.is_copy && accounts_for(missing_, manifest_.epochs));
    const bool has_conflict = !is_related || has(Match::kDiverged);
    if (manifest_.is_copy && has_conflict && !is_more_recent(is_related))
      return SourceStatus::kUnusable;
    is_source_authoritative_ = !manifest_.is_copy || has_conflict;
    const bool is_behind = !is_source_authoritative_ &&
                           (manifest_.head.seq < copy_.record().seq || manifest_.epochs.empty() ||
                            manifest_.epochs.back().number < newest_number(copy_.progress().sizes));
    // 3. Remove the deleted epochs, and rewind or set aside the diverged ones.
    if (is_ha_store_ && would_lose_records()) VXS_TRY(copy_.keep_as_earlier());
    if (is_related) VXS_TRY(apply_deletions());
    if (has_conflict) VXS_TRY(resolve_conflict(is_related));
    // 4. Adopt the source's rules and lists, and apply the rules to the earlier copies.
    VXS_TRY(take_lists());
    const auto lacks_rules = [this](const std::string& path) {
      store::RepositoryFiles earlier(copy_.files().env(), path, false);
      return !std::ranges::includes(read_rules(earlier).value_or(Rules()), rules_);
    };
    if (has_conflict ||
        std::ranges::any_of(store::earlier_copies(copy_.files().path()), lacks_rules))
      VXS_TRY(copy_.maintain_earlier());
    // 5. Fetch nothing from a copy that lacks a redaction.
    if (!is_source_authoritative_ && rules_ != manifest_.rules) return SourceStatus::kUnusable;
    return is_behind ? SourceStatus::kBehind : SourceStatus::kCurrent;
  }

 private:
  [[nodiscard]] bool has(Match match) const {
    return std::ranges::any_of(matches_,
                               [match](const auto& entry) { return entry.second == match; });
  }

  /// Returns true if the source has a new gap or damage where the copy has records.
  [[nodiscard]] bool would_lose_records() const {
    return std::ranges::any_of(manifest_.missing, [this](const store::MissingPeriod& period) {
      const auto overlaps = [&period](const store::Epoch& epoch) {
        return period.first <= epoch.end.seq && period.last > epoch.start.seq;
      };
      return (!store::removes_epochs(period.cause) || period.cause == store::LossCause::kDamage) &&
             std::ranges::count(missing_, period) == 0 &&
             std::ranges::any_of(copy_.epochs(), overlaps);
    });
  }

  /// An HA leader continues its copy, even if that is incomplete.
  [[nodiscard]] bool was_not_copied(Seq seq) const {
    return std::ranges::any_of(manifest_.missing, [seq](const store::MissingPeriod& period) {
      return period.cause == store::LossCause::kNotCopied && period.first <= seq &&
             seq <= period.last;
    });
  }

  Result<Match> compare(const store::Epoch& held) {
    const store::Epoch* offered = find_epoch(manifest_.epochs, held.number);
    if (offered == nullptr) {
      if (held.number > newest_number(manifest_.sizes))
        return manifest_.is_copy ? Match::kUnseen : Match::kDiverged;
      // A leader's damaged epoch may differ from the standby's; see would_lose_records().
      const bool is_listed = manifest_.sizes.contains(held.number);
      const bool exists = manifest_.is_copy
                              ? is_listed
                              : (is_listed && !is_ha_store_) || was_not_copied(held.end.seq);
      return exists ? Match::kUnseen : Match::kDeleted;
    }
    if (!can_share(held, *offered)) return Match::kDiverged;
    if (held.end.heads == offered->end.heads || VXS_TRY(source_.continues(held)))
      return Match::kShared;
    if (is_trimmed(*offered) && offered->start.seq > held.end.seq) return Match::kUnseen;
    if (!manifest_.is_copy && !was_not_copied(held.end.seq)) return Match::kDiverged;
    if (copy_.contains(held, offered->end.heads[store::kMainBranch])) return Match::kAhead;
    return is_trimmed(held) && held.start.seq > offered->end.seq ? Match::kUnseen
                                                                 : Match::kDiverged;
  }

  static bool can_share(const store::Epoch& held, const store::Epoch& offered) {
    return is_trimmed(held) || is_trimmed(offered) ||
           (held.start.heads == offered.start.heads && held.is_adopted == offered.is_adopted);
  }

  /// Fills rewound_.
  Result<void> find_common_commits() {
    for (store::Epoch epoch : copy_.epochs()) {
      const store::Epoch* offered = find_epoch(manifest_.epochs, epoch.number);
      if (matches_[epoch.number] != Match::kDiverged || offered == nullptr ||
          !can_share(epoch, *offered))
        continue;
      EpochChains chains(copy_.files(), copy_.objects(), epoch);
      const std::uint64_t length = VXS_TRY(chains.length());
      // The last steps try the first commit and the start.
      for (std::uint64_t back = 0; back <= length;
           back = std::max(back + 1, std::min(back * 4, length - 1))) {
        const auto heads = VXS_TRY(chains.heads_before(back));
        if (!heads && epoch.start.heads[store::kMainBranch].is_null()) break;
        epoch.end = VXS_TRY(boundary_at(copy_.objects(), heads.value_or(epoch.start.heads)));
        if (!VXS_TRY(source_.continues(epoch))) continue;
        rewound_.push_back(epoch);
        break;
      }
    }
    return {};
  }

  /// Orders two copies that contradict each other, for which their contents do not suffice.
  bool is_more_recent(bool is_related) {
    if (manifest_.epochs.empty() || (is_related && !std::ranges::includes(manifest_.rules, rules_)))
      return false;
    for (const std::string& path : store::earlier_copies(copy_.files().path())) {
      auto objects = store::ObjectStore::open(path);
      if (objects && boundary_at(*objects, manifest_.head.heads)) return false;
    }
    return copy_.epochs().empty() ||
           (manifest_.age_us >= 0 &&
            copy_.clock().system_us() - manifest_.age_us > copy_.record().current_us);
  }

  Result<void> apply_deletions() {
    std::vector<store::Epoch> kept = copy_.epochs();
    if (std::erase_if(kept, [this](const store::Epoch& epoch) {
          return matches_[epoch.number] == Match::kDeleted;
        }) == 0)
      return {};
    return copy_.set_epochs(std::move(kept));
  }

  Result<void> resolve_conflict(bool is_related) {
    if (!copy_.epochs().empty() && !(is_ha_store_ && is_related)) VXS_TRY(copy_.keep_as_earlier());
    std::vector<store::Epoch> kept;
    for (const store::Epoch& epoch : copy_.epochs()) {
      if (const store::Epoch* common = find_epoch(rewound_, epoch.number)) {
        kept.push_back(*common);
        copy_.progress().rewound[epoch.number] = 1;
      } else if (is_related && matches_[epoch.number] != Match::kDiverged &&
                 epoch.number <= manifest_.epochs.back().number) {
        kept.push_back(epoch);
      }
    }
    copy_.progress().evicted.clear();
    copy_.progress().unindexed = store::Indexer::kMaxUnindexedCommits;
    copy_.record().stamps.clear();
    VXS_TRY(copy_.progress().write(copy_.files()));
    return copy_.set_epochs(std::move(kept));
  }

  /// `vxs redact` has scanned only the objects that the original has.
  Result<void> redact_own_objects() {
    const auto is_news = [this](const store::MissingPeriod& period) {
      return period.cause == store::LossCause::kRedaction &&
             std::ranges::count(missing_, period) == 0;
    };
    if (std::ranges::includes(rules_, manifest_.rules) &&
        std::ranges::none_of(manifest_.missing, is_news))
      return {};
    std::vector<store::Epoch> unscanned = copy_.epochs();
    std::erase_if(unscanned, [this](const store::Epoch& epoch) {
      return !copy_.progress().rewound.contains(epoch.number) &&
             (manifest_.is_copy || matches_[epoch.number] == Match::kShared);
    });
    return copy_.drop_secrets(manifest_.rules, unscanned);
  }

  Result<void> take_lists() {
    VXS_TRY(redact_own_objects());
    EpochNumbers& known = copy_.progress().sizes;
    EpochNumbers sizes = manifest_.sizes;
    if (!is_source_authoritative_) {
      // An epoch that either side knows to be deleted stays deleted.
      std::erase_if(sizes, [&](const auto& entry) {
        return entry.first < newest_number(known) && !known.contains(entry.first);
      });
      sizes.insert(known.upper_bound(newest_number(manifest_.sizes)), known.end());
    }
    const bool has_other_epochs = !std::ranges::equal(
        known, sizes, [](const auto& a, const auto& b) { return a.first == b.first; });
    known = std::move(sizes);
    if (has_other_epochs) VXS_TRY(copy_.progress().write(copy_.files()));

    Rules rules = manifest_.rules;
    if (!is_source_authoritative_ || is_ha_store_) rules.insert(rules_.begin(), rules_.end());
    if (std::exchange(rules_, rules) != rules)
      VXS_TRY(copy_.files().write_state(store::RedactionRules::kFile, format_rules(rules)));
    return take_missing_periods();
  }

  Result<void> take_missing_periods() {
    std::vector<store::MissingPeriod> all = manifest_.missing;
    if (!is_source_authoritative_) all.insert(all.end(), missing_.begin(), missing_.end());
    for (store::Epoch epoch : manifest_.epochs) {
      const store::Epoch* held = find_epoch(copy_.epochs(), epoch.number);
      if (held != nullptr &&
          (held->end.heads == epoch.end.heads || epoch.number == manifest_.epochs.back().number))
        epoch.end = held->start;
      all.push_back(store::MissingPeriod::of(epoch, store::LossCause::kNotCopied));
    }
    // Later entries take precedence. A fixed order lets two copies that follow each other settle.
    std::ranges::stable_sort(all, {}, [](const store::MissingPeriod& period) {
      const bool is_removal = store::removes_epochs(period.cause);
      return std::tuple(period.cause != store::LossCause::kNotCopied,
                        is_removal ? period.cause : store::LossCause::kUnknown,
                        is_removal ? period.first : 0);
    });
    std::vector<store::MissingPeriod> periods;
    for (const store::MissingPeriod& period : all) store::add_missing_period(periods, period);
    return copy_.set_missing(periods);
  }

  Copy& copy_;
  Source& source_;
  const Manifest& manifest_;
  const bool is_ha_store_;
  std::vector<store::MissingPeriod> missing_;  // The copy's, before any change.
  Rules rules_;
  std::map<store::EpochNumber, Match> matches_;
  std::vector<store::Epoch> rewound_;  // The parts of diverged epochs that the source has too.
  // The manifest replaces the copy's lists, instead of adding to them.
  bool is_source_authoritative_ = false;
};

}  // namespace

Result<SourceStatus> reconcile(Copy& copy, Source& source, bool is_ha_store) {
  return Reconciler(copy, source, is_ha_store).run();
}

}  // namespace vxs::replication::copy_worker
