#include "replication/copies/worker/fetch.hh"

#include <fmt/format.h>
#include <algorithm>
#include <cerrno>
#include <ranges>

#include "store/base/byte_size.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/format/watch_log.hh"

namespace vxs::replication::copy_worker {

namespace {

using SteadyClock = std::chrono::steady_clock;

constexpr std::size_t kMaxStamps = 8;
constexpr std::uint64_t kMaxFailures = 5;
/// The newest epoch may take this many turns at once.
constexpr int kTurnsForNewest = 10;

class Fetcher {
 public:
  Fetcher(Copy& copy, Source& source, std::chrono::milliseconds turn)
      : copy_(copy),
        source_(source),
        manifest_(source.manifest()),
        record_(copy.record()),
        progress_(copy.progress()),
        turn_(turn.count() == 0 ? std::chrono::hours(24) : turn) {}

  Result<void> run(bool is_ha_store) {
    const SourceStatus status = VXS_TRY(reconcile(copy_, source_, is_ha_store));
    is_current_ = status == SourceStatus::kCurrent;
    if (is_current_) take_settings();
    // The copy may now overtake a previous leader.
    if (is_ha_store && is_current_ && !has_head()) record_.stamps.clear();
    if (record_.maintained_us == 0) record_.maintained_us = copy_.clock().system_us();
    if (status != SourceStatus::kUnusable && !manifest_.epochs.empty()) {
      VXS_TRY(check_space());
      record_.is_complete = false;
      std::erase(record_.stamps, manifest_.stamp);
      if (!VXS_TRY(fetch_all())) return {};
      if (!is_ha_store && !VXS_TRY(fetch_earlier())) return {};
    }
    const std::string stamp = (is_current_ && has_head() ? "" : "-") + manifest_.stamp;
    std::erase(record_.stamps, stamp);
    record_.stamps.insert(record_.stamps.begin(), stamp);
    if (record_.stamps.size() > kMaxStamps) record_.stamps.pop_back();
    return {};
  }

 private:
  [[nodiscard]] const store::Epoch* held(const store::Epoch& epoch) const {
    return find_epoch(copy_.epochs(), epoch.number);
  }
  [[nodiscard]] bool has_head() const {
    return !copy_.epochs().empty() && copy_.epochs().back().end.heads == manifest_.head.heads;
  }

  /// Fails if `bytes` more would use the reserve. An oversized copy must fetch in order to shrink.
  Result<void> check_space(std::uint64_t bytes = 0) {
    const bool is_oversized = record_.max_bytes != 0 && copy_.own_bytes() > copy_.own_allowance();
    if (is_oversized ||
        copy_.files().env().space(copy_.files().path()).free >= copy_.reserved_bytes() + bytes)
      return {};
    return with_hint(io_error("the copy is paused for lack of space", ENOSPC),
                     "free some, or run 'vxs pool copies --delete HOST' for a removed host");
  }

  void take_settings() {
    // Between copies with the same changes, the one with the later contact has the later settings.
    has_settings_ = !manifest_.is_copy || !has_head() ||
                    (manifest_.age_us >= 0 &&
                     copy_.clock().system_us() - manifest_.age_us > record_.current_us + kSecondUs);
    if (!has_settings_) return;
    record_.max_age_seconds = manifest_.max_age_seconds;
    record_.skew_us = manifest_.system_us - copy_.clock().system_us();
    progress_.expiry_skew_us = manifest_.expiry_us - copy_.clock().now_us();
    progress_.pinned = manifest_.pinned;
  }

  /// Returns false if work remains.
  Result<bool> fetch_all() {
    VXS_TRY(make_room());
    // When an epoch has just ended, its last changes come first, so that no hole appears.
    if (manifest_.epochs.size() > 1 && held(manifest_.epochs.back()) == nullptr) {
      const store::Epoch& previous = manifest_.epochs[manifest_.epochs.size() - 2];
      if (held(previous) != nullptr) VXS_TRY(fetch_older(previous, start_));
    }
    bool is_done = VXS_TRY(fetch_epoch(manifest_.epochs.back(), start_ + kTurnsForNewest * turn_));
    if (is_current_ && has_head()) VXS_TRY(take_head());
    slices_ = 0;
    for (const store::Epoch& epoch : manifest_.epochs | std::views::reverse | std::views::drop(1)) {
      if (is_done) is_done = VXS_TRY(fetch_older(epoch, start_ + turn_));
    }
    if (is_current_) VXS_TRY(take_pins());
    record_.is_complete = is_done;  // Any damage that the next steps find resets it.
    VXS_TRY(copy_.update_index());
    VXS_TRY(make_room());
    // Each merge of an incomplete epoch would copy the previous one's result.
    if (is_done && !VXS_TRY(copy_.compact(start_ + turn_))) record_.is_complete = false;
    return record_.is_complete;
  }

  /// Fetches the source's earlier copies, once each. Returns false if work remains.
  Result<bool> fetch_earlier() {
    const EpochNumbers own = identify_earlier(copy_.files());
    for (const auto& offered : manifest_.earlier) {
      const auto is_same = [&offered](const auto& each) { return each.second == offered.second; };
      if (std::ranges::any_of(progress_.earlier, is_same)) continue;
      if (own.contains(offered.first) || std::ranges::none_of(own, is_same)) {
        Source source = VXS_TRY(source_.open_earlier(offered.first));
        Copy earlier(copy_.files().env(), earlier_path(copy_.files(), offered.first), copy_.log(),
                     copy_.reserved_bytes());
        VXS_TRY(earlier.open(""));
        earlier.record().max_bytes = (record_.max_bytes + 1) / 2;
        // Like the HA store, an earlier copy discards any diverged commits.
        const auto fetched = fetch(earlier, source, /*is_ha_store=*/true, turn_);
        VXS_TRY(earlier.save());
        VXS_TRY(copy_.maintain_earlier());
        if (!fetched && fetched.error().kind != Error::Kind::kRejected)
          return tl::unexpected(fetched.error());
        VXS_TRY(make_room());
        if (fetched && !earlier.record().is_complete && !earlier.epochs().empty() &&
            earlier.record().stamps.empty())
          return record_.is_complete = false;
      }
      progress_.earlier.insert(offered);
    }
    return true;
  }

  /// Decides which epochs the copy keeps, and drops the others.
  Result<void> make_room() {
    std::vector<store::Epoch> epochs = copy_.epochs();
    EpochNumbers sizes = copy_.sizes();
    for (const store::Epoch& offered : manifest_.epochs) {
      if (!progress_.sizes.contains(offered.number)) continue;
      const store::Epoch* own = held(offered);
      if (own == nullptr) epochs.push_back(offered);
      if (own != nullptr && (own->end.heads == offered.end.heads || is_trimmed(*own))) continue;
      std::uint64_t& size = sizes[offered.number];
      size = std::max(size, manifest_.sizes.at(offered.number));
      // The margin keeps a varying allowance from fetching the same epoch again and again.
      if (own == nullptr && progress_.evicted.contains(offered.number))
        size = std::max(size, progress_.evicted[offered.number]) / 4 * 5;
    }
    std::ranges::sort(epochs, {}, &store::Epoch::number);
    Removals removals = copy_.select_expired(epochs, sizes, manifest_.is_copy);
    // An adopted epoch owns the packs with lower numbers, so it must be the first.
    for (std::size_t i = 1; i < epochs.size(); ++i) {
      if (!epochs[i].is_adopted || removals.contains(epochs[i].number)) continue;
      for (std::size_t older = 0; older < i; ++older)
        removals.emplace(epochs[older].number, store::LossCause::kNotCopied);
    }
    unwanted_ = removals;
    // The newest changes stay until others have arrived.
    if (!copy_.epochs().empty()) {
      const auto newest = removals.find(copy_.epochs().back().number);
      if (newest != removals.end() && newest->second == store::LossCause::kNotCopied)
        removals.erase(newest);
    }
    for (const auto& [number, cause] : removals) {
      if (find_epoch(copy_.epochs(), number) != nullptr) dropped_.insert(number);
    }
    return copy_.drop(removals);
  }

  /// Returns false if it has stopped at the deadline.
  Result<bool> fetch_epoch(const store::Epoch& offered, Deadline deadline) {
    while (progress_.sizes.contains(offered.number) && !unwanted_.contains(offered.number) &&
           !dropped_.contains(offered.number)) {
      const Step step = VXS_TRY(choose_step(offered));
      if (step == Step::kNone) break;
      if (slices_++ != 0 && SteadyClock::now() >= deadline) return false;
      if (step == Step::kExtend) VXS_TRY(extend(offered));
      if (step == Step::kTrim) VXS_TRY(trim(offered));
      if (step == Step::kRestart) VXS_TRY(restart(start_of(offered), offered));
      VXS_TRY(make_room());
    }
    return true;
  }

  /// Like fetch_epoch(), but damage at the source must not block the other epochs.
  Result<bool> fetch_older(const store::Epoch& offered, Deadline deadline) {
    if (progress_.failures.contains(offered.number) &&
        progress_.failures[offered.number] >= kMaxFailures)
      return true;
    auto result = fetch_epoch(offered, deadline);
    if (!result && result.error().code != EPIPE && result.error().code != ENOSPC)
      ++progress_.failures[offered.number];
    return result;
  }

  /// What a copy does next with an epoch.
  enum class Step : std::uint8_t { kNone, kExtend, kTrim, kRestart };

  Result<Step> choose_step(const store::Epoch& offered) {
    const std::uint64_t allowance = copy_.own_allowance();
    const std::uint64_t offered_size = manifest_.sizes.at(offered.number);
    const bool is_newest = is_current_ && &offered == &manifest_.epochs.back();
    const store::Epoch* own = held(offered);
    const std::uint64_t size = own == nullptr ? offered_size : copy_.sizes()[offered.number];
    if (is_newest && allowance != 0 && size > store::retained_bytes(allowance)) return Step::kTrim;
    if (own == nullptr) {
      const bool replaces = offered.is_adopted && !copy_.epochs().empty() &&
                            copy_.epochs().front().number < offered.number;
      return replaces ? Step::kRestart : Step::kExtend;
    }
    const bool can_grow = is_trimmed(*own) && !is_trimmed(offered) && trims_ == 0 && is_current_ &&
                          (allowance == 0 || allowance / 2 > offered_size) &&
                          check_space(offered_size);
    const bool is_cut_off = is_trimmed(offered) && offered.start.seq > own->end.seq;
    if (can_grow || (is_cut_off && is_newest)) return Step::kRestart;
    if (own->end.heads == offered.end.heads) return Step::kNone;
    if (is_newest && !manifest_.is_copy) return Step::kExtend;
    return VXS_TRY(source_.continues(*own)) ? Step::kExtend : Step::kNone;
  }

  static store::Epoch start_of(store::Epoch epoch) {
    epoch.end = epoch.start;
    return epoch;
  }

  Result<void> drop_up_to(const store::Epoch& last) {
    Removals removals;
    for (const store::Epoch& epoch : copy_.epochs()) {
      if (epoch.number <= last.number) removals[epoch.number] = store::LossCause::kNotCopied;
    }
    VXS_TRY(store::record_missing_periods(
        copy_.files(), std::array{store::MissingPeriod::of(last, store::LossCause::kNotCopied)}));
    return copy_.drop(removals);
  }

  /// Starts again with as much of the epoch's end as fills a third of the allowance.
  Result<void> trim(const store::Epoch& offered) {
    const std::uint64_t allowance = copy_.own_allowance();
    // Commits differ in size, so the second attempt takes only the last one.
    if (trims_ == 2 || offered.tree_bytes > allowance)
      progress_.unfit = {{offered.number, allowance}};
    if (progress_.unfit.contains(offered.number) &&
        allowance / 5 <= progress_.unfit[offered.number] / 4) {
      if (copy_.own_bytes() > allowance) VXS_TRY(drop_up_to(offered));
      return rejected(fmt::format("the newest tree does not fit into {}", format_size(allowance)),
                      "raise copies-max-size");
    }
    const std::uint64_t size =
        std::max(copy_.sizes()[offered.number], manifest_.sizes.at(offered.number));
    store::Epoch tail = offered;
    tail.is_adopted = true;
    tail.start.heads = offered.end.heads;
    if (trims_++ == 0)
      tail.start.heads = VXS_TRY(source_.find_tail(offered, 3 * size / allowance + 1));
    return restart(start_of(tail), offered);
  }

  /// Replaces the epoch and all older ones with the commits after `part`. The source may die at any
  /// time, so nothing is dropped before they have arrived.
  Result<void> restart(store::Epoch part, const store::Epoch& offered) {
    const std::uint64_t allowance = copy_.own_allowance();
    return copy_.with_staging([&](Copy& staging) -> Result<void> {
      do {
        part = VXS_TRY(fetch_slice(staging, part));
        VXS_TRY(staging.set_epochs({part}));
      } while (part.end.heads != offered.end.heads &&
               (allowance == 0 || staging.sizes()[part.number] <= allowance));
      // The next attempt to trim takes less.
      if (part.end.heads != offered.end.heads && part.start.heads != offered.start.heads) return {};
      VXS_TRY(drop_up_to(offered));
      VXS_TRY(copy_.take_objects(staging));
      return publish(part, offered);
    });
  }

  Result<void> extend(const store::Epoch& offered) {
    const store::Epoch* own = held(offered);
    const store::Epoch part = own == nullptr ? start_of(offered) : *own;
    const store::Epoch longer = VXS_TRY(fetch_slice(copy_, part));
    return publish(longer, offered);
  }

  Result<store::Epoch> fetch_slice(Copy& target, const store::Epoch& part) {
    VXS_TRY(check_space());
    std::uint64_t& commits = progress_.slice_commits;
    auto longer = source_.fetch_slice(target, part, commits);
    if (!longer) {
      const Error& error = longer.error();
      if (error.code == EFBIG && commits == 1)
        progress_.unfit = {{part.number, copy_.own_allowance()}};
      // Unusually large commits can exceed a limit on either side.
      if (error.code != EPIPE) commits = std::max<std::uint64_t>(commits / 8, 1);
      if (error.kind == Error::Kind::kDamaged) VXS_TRY(target.verify(part.number));
      return with_context(fmt::format("cannot fetch epoch {}", part.number), error);
    }
    commits = std::min(commits * 2, Progress::kMaxSliceCommits);
    return longer;
  }

  Result<void> publish(store::Epoch part, const store::Epoch& offered) {
    part.dates = offered.dates;
    std::vector<store::Epoch> epochs = copy_.epochs();
    std::erase_if(epochs, [&](const store::Epoch& epoch) { return part.owns(epoch.number); });
    epochs.insert(std::ranges::upper_bound(epochs, part.number, {}, &store::Epoch::number), part);
    if (epochs.back().end.heads == manifest_.head.heads) VXS_TRY(take_head_files());
    return copy_.set_epochs(std::move(epochs),
                            is_current_ ? manifest_.head : store::RecordedHead());
  }

  Result<void> take_head_files() {
    const auto take = [this](const std::string& name, const std::string& text) -> Result<void> {
      if (text.empty()) return copy_.files().remove(name);
      const CheckedContents saved = VXS_TRY(copy_.files().read_checked(name));
      if (saved.is_verified() && saved.contents == text) return {};
      return copy_.files().replace_file(name, with_checksum(text));
    };
    VXS_TRY(take(std::string(store::kPendingWatchesFile), manifest_.pending_watches));
    return take("vxenstored/over-quota", manifest_.over_quota);
  }

  Result<void> take_head() {
    VXS_TRY(take_head_files());
    std::vector<store::Epoch> epochs = copy_.epochs();
    for (store::Epoch& epoch : epochs) {
      const store::Epoch* offered = find_epoch(manifest_.epochs, epoch.number);
      if (offered != nullptr && has_settings_) epoch.dates = offered->dates;
    }
    VXS_TRY(copy_.set_epochs(std::move(epochs), manifest_.head));
    const std::int64_t now_us = copy_.clock().system_us();
    if (record_.current_us > now_us) record_.current_us = 0;  // The clock was set back.
    if (manifest_.age_us >= 0)
      record_.current_us = std::max(record_.current_us, now_us - manifest_.age_us);
    // The source samples its age, so its newest commit can be a little more recent.
    const std::int64_t head_us = manifest_.epochs.back().end.time_us - record_.skew_us;
    if (head_us <= std::min(now_us, record_.current_us + 15 * kSecondUs))
      record_.current_us = std::max(record_.current_us, head_us);
    // Readers need a record while the older epochs are being fetched.
    return record_.seq == 0 ? copy_.save() : Result<void>{};
  }

  Result<void> take_pins() {
    store::RepositoryFiles& files = copy_.files();
    const auto names = VXS_TRY(files.ref_names(std::string(store::kPinRefPrefix)));
    for (const std::string& name : names) {
      if (has_settings_ && !manifest_.pins.contains(name))
        VXS_TRY(files.remove_ref(store::pin_ref(name)));
    }
    std::string text;
    for (const auto& [name, id] : manifest_.pins) {
      if (files.read_ref(store::pin_ref(name)) != id && (has_settings_ || slices_ != 0) &&
          copy_.objects().read_commit(id, text))
        VXS_TRY(files.write_ref(store::pin_ref(name), id));
    }
    return {};
  }

  Copy& copy_;
  Source& source_;
  const Manifest& manifest_;
  store::CopyRecord& record_;
  Progress& progress_;
  std::chrono::milliseconds turn_;
  Deadline start_ = SteadyClock::now();
  bool is_current_ = false;    // See SourceStatus.
  bool has_settings_ = false;  // The source's max-age, clocks and pins replace the copy's.
  unsigned slices_ = 0, trims_ = 0;
  Removals unwanted_;
  std::set<store::EpochNumber> dropped_;  // By this fetch, which must not request them again.
};

}  // namespace

Result<void> fetch(Copy& copy, Source& source, bool is_ha_store, std::chrono::milliseconds turn) {
  // A source could answer each request just in time.
  constexpr std::chrono::seconds kMaxOvertime{900};
  if (turn.count() != 0)
    ::alarm(
        static_cast<unsigned>((kTurnsForNewest * turn + kMaxOvertime) / std::chrono::seconds(1)));
  return Fetcher(copy, source, turn).run(is_ha_store);
}

}  // namespace vxs::replication::copy_worker
