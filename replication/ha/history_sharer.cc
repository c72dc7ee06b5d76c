#include "replication/ha/history_sharer.hh"

#include <algorithm>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "store/base/checksum_line.hh"
#include "store/base/replace_file.hh"

namespace vxs::replication {
namespace {

constexpr Time kSharingInterval = std::chrono::seconds(1);
/// Applies while the leader waits for a report.
constexpr Time kShortSharingInterval = std::chrono::milliseconds(100);
/// The leader's daemon publishes its history this often.
constexpr Time kHaPublishInterval = std::chrono::seconds(2);
/// A new leader's history waits this long for the members to describe their copies.
constexpr Time kCopyReportTimeout = std::chrono::seconds(1);
constexpr Time kCommandCopyTimeout = std::chrono::seconds(5);
constexpr Time kHaCopyStaleAfter = std::chrono::seconds(15);
constexpr Time kHaCopyIdleAfter = std::chrono::seconds(60);
constexpr Time kMaintenanceRetryInterval = std::chrono::seconds(60);
/// A leader pauses its history this often to expire its earlier copies.
constexpr Time kEarlierExpiryInterval = std::chrono::hours(6);
/// After three attempts to fetch a better copy, the delay doubles from one second to four minutes.
constexpr unsigned kMaxFetchAttempts = 12;

class Sharer final : public HistorySharer {
 public:
  explicit Sharer(Context context) : context_(std::move(context)) {
    for (const std::string& rule : context_.config.redaction_rules()) configured_.insert(rule);
  }

  void on_notice(client::HistoryNotice notice) override {
    configured_ = notice.rules.configured;
    for (const std::string& rule : notice.rules.purged) {
      if (!own_.rules.purged.contains(rule)) daemon_.purged.insert(rule);
    }
    own_.rules.merge_added(notice.rules);
    daemon_.notice = std::move(notice);
  }

  void on_daemon_exit() override { daemon_ = DaemonState(); }

  Time run_round(StoreView view) override {
    // 1. Forget the decisions of the previous term.
    const bool is_new_term = view.cancellation != view_.cancellation;
    view_ = std::move(view);
    if (is_new_term) {
      term_ = {.started_at = now(), .first_seq = view_.seq};
      own_.term = view_.term;
      own_.commands = 0;
      own_.followers.clear();
      own_.stalled.clear();
    }
    // 2. Collect the rules and the reports. Without them, the copy may only lose data.
    if (!saved_rules_) warn_once("record or copy changes", load_rules());
    if (!saved_rules_ || !read_reports()) {
      if (!view_.is_leader && now() - followed_at_ > kHaCopyStaleAfter) maintain_if_due();
      return kSharingInterval;
    }
    if (!daemon_.grant.may_write) describe();
    merge_rules();
    // 3. Report before acting, so that etcd has every rule that step 4 confirms.
    if (!publish()) return kSharingInterval;
    // 4. Act, and report the result.
    poll_interval_ = kSharingInterval;
    view_.is_leader ? lead() : stand_by();
    (void)publish();
    return poll_interval_;
  }

  [[nodiscard]] bool should_yield() const override {
    return has_better_standby(reports_, host_, view_.leader);
  }

 private:
  struct FetchAttempts {
    unsigned count = 0;
    Time next_at{};
  };
  struct Term {
    Time started_at{};
    Seq first_seq = 0;
    Time published_at{};
    std::map<std::string, FetchAttempts> fetch_attempts{};
  };
  /// The connection to one daemon process.
  struct DaemonState {
    std::optional<client::HistoryNotice> notice;
    client::HistoryGrant grant;
    std::uint64_t command = 0;  ///< the last one that the report includes
    Time command_at{};
    client::RuleSet purged;  ///< the redactions that it has carried out since the last fetch
  };

  [[nodiscard]] Time now() const { return context_.clock(); }
  [[nodiscard]] std::stop_token stop() const { return view_.cancellation.get_token(); }

  // --- Reports and rules ---

  /// The main thread reports the errors of etcd.
  bool read_reports() {
    if (view_.term == 0 || find_member(view_.members, host_) == nullptr) return false;
    const auto page = context_.etcd.read(reports_request_);
    if (!page) return false;
    HistoryReports previous = std::exchange(reports_, parse_history_reports(*page));
    for (const auto& [host, report] : reports_) {
      if (report.seq != previous[host].seq || report.term != previous[host].term ||
          report.seq >= std::min(view_.seq, own_.seq))
        advanced_at_[host] = now();
    }
    return true;
  }

  /// Returns the other members that have reported in this term or an earlier one.
  [[nodiscard]] std::vector<std::pair<Member, HistoryReport>> peers() const {
    std::vector<std::pair<Member, HistoryReport>> found;
    for (const Member& member : view_.members) {
      if (member.name != host_ && reports_.contains(member.name))
        found.emplace_back(member, reports_.at(member.name));
    }
    return found;
  }

  void merge_rules() {
    for (const auto& [host, report] : reports_) own_.rules.merge_added(report.rules);
    // A removed rule must stay until no member can replay a record that it applied to.
    client::RuleSet& rules = own_.rules.configured;
    rules.insert(configured_.begin(), configured_.end());
    if (rules == configured_ || !rule_removed_seq_) rule_removed_seq_ = view_.seq;
    const auto has_passed = [this](const HistoryReport& report) {
      return report.seq == 0 || report.seq >= *rule_removed_seq_;
    };
    if (has_passed(own_) &&
        std::ranges::all_of(peers(), [&](const auto& peer) { return has_passed(peer.second); }))
      rules = configured_;
    if (rules == configured_) rule_removed_seq_.reset();
  }

  /// Until this succeeds, the history pauses, because it might record a redacted value.
  Result<void> load_rules() {
    const auto verify = [](std::string_view bytes) {
      const CheckedContents file = verify_checksum(bytes);
      return file.is_verified() ? std::optional(file.contents) : std::nullopt;
    };
    const auto text = VXS_TRY(read_state_file(context_.env, context_.rules_file, verify,
                                              "drops the redaction rules that only this file has"));
    saved_rules_ = text.value_or("");
    HistoryReport saved = HistoryReport::parse(*saved_rules_);
    saved.rules.merge_added(own_.rules);
    own_.rules = saved.rules;
    own_.applied = saved.applied;
    return {};
  }

  void save_rules() {
    const std::string text = HistoryReport{.rules = own_.rules, .applied = own_.applied}.format();
    if (text == saved_rules_) return;
    const auto saved = write_state_file(context_.env, context_.rules_file, with_checksum(text));
    if (saved) saved_rules_ = text;
    warn_once("save the redaction rules", saved);
  }

  /// Returns true if etcd has this member's current report.
  bool publish() {
    const std::string text = own_.format();
    if (text != reports_[host_].format()) {
      const CommitResult result =
          context_.etcd.commit({.puts = {{reports_request_.from + host_, text}}});
      if (result.outcome != CommitResult::Outcome::kCommitted) return false;
      reports_[host_] = own_;
    }
    save_rules();
    return true;
  }

  // --- The repository ---

  void warn_once(const std::string& action, const Result<void>& result) {
    if (result) {
      failing_actions_.erase(action);
    } else if (!stop().stop_requested() && failing_actions_.insert(action).second) {
      spdlog::warn("history: cannot {}: {}", action, result.error().text());
    }
  }

  void describe() { warn_once("read this host's copy", copy_.describe(own_, stop())); }

  [[nodiscard]] client::RuleSet unapplied_rules() const {
    client::RuleSet rules = own_.rules.purged;
    std::erase_if(rules, [this](const std::string& rule) { return own_.applied.contains(rule); });
    return rules;
  }

  void maintain_if_due() {
    if (const auto rules = unapplied_rules(); !rules.empty() || copy_.is_maintenance_due())
      maintain(rules);
  }

  /// `rules` are the unapplied ones, unless only the earlier copies lack those.
  void maintain(const client::RuleSet& rules) {
    if (now() < next_maintenance_) return;
    const auto result = copy_.maintain(rules, stop());
    maintained_at_ = now();
    warn_once("delete expired or redacted changes", result);
    if (result) own_.applied = own_.rules.purged;
    if (!result && !stop().stop_requested()) next_maintenance_ = now() + kMaintenanceRetryInterval;
  }

  /// Returns true if the copy is complete.
  Result<bool> fetch(const Member& member, const HistoryReport& source) {
    if (own_.seq == 0) maintain_if_due();  // This saves a scan of the fetched epochs.
    std::erase_if(own_.applied,
                  [&](const std::string& rule) { return !source.applied.contains(rule); });
    save_rules();
    auto result = copy_.fetch(member, stop());
    describe();
    return result;
  }

  // --- As a standby ---

  void stand_by() {
    if (daemon_.notice) return;  // The daemon of the last term is still exiting.
    if (!context_.config.history_enabled) return maintain_if_due();
    const Result<bool> followed = follow_leader();
    if (followed) followed_at_ = now();
    const bool is_stale = !followed && now() - followed_at_ > kHaCopyStaleAfter;
    own_.error = is_stale ? followed.error().text() : "";
    warn_once("follow the leader", is_stale ? io_error(own_.error) : Result<void>());
    const bool is_complete = followed.value_or(false);
    if (is_complete && !copy_.has_earlier_copies()) own_.applied = own_.rules.purged;
    if (is_complete || is_stale || may_close_gap()) maintain_if_due();
  }

  /// Returns true if the leader has a gap that this copy lacks, and so may be waiting for it.
  [[nodiscard]] bool may_close_gap() const {
    const auto leader = reports_.find(view_.leader);
    return leader != reports_.end() && own_.last_missing < leader->second.last_missing;
  }

  /// Returns true if the copy now has the leader's deletions.
  Result<bool> follow_leader() {
    const Member* const member = find_member(view_.members, view_.leader);
    const auto found = reports_.find(view_.leader);
    if (member == nullptr || found == reports_.end() || found->second.term != view_.term ||
        !found->second.followers.contains(host_)) {
      return rejected(view_.leader +
                      " does not offer its history; it may not be recording, or "
                      "be unable to fetch this host's more complete copy");
    }
    const HistoryReport& leader = found->second;
    if (!std::ranges::includes(leader.applied, own_.rules.purged))
      return rejected(view_.leader + " has not completed a redaction");
    const bool is_complete = VXS_TRY(fetch(*member, leader));
    if (is_complete) own_.commands = leader.commands;
    if (!is_complete) poll_interval_ = kShortSharingInterval;
    return is_complete;
  }

  // --- As the leader ---

  void lead() {
    // 1. Report the copies that have stopped advancing.
    own_.error.clear();
    followed_at_ = now();
    own_.stalled.clear();
    for (const auto& [member, report] : peers()) {
      if (report.seq < own_.seq && now() - advanced_at_[member.name] > kHaCopyStaleAfter)
        own_.stalled.insert(member.name);
    }
    if (!daemon_.notice) return;
    const client::HistoryNotice& notice = *daemon_.notice;
    client::HistoryGrant& grant = daemon_.grant;
    // 2. Pause the history while a better copy is fetched or a redaction is applied.
    grant.may_write = prepare_repository(notice) && !stop().stop_requested();
    if (!grant.may_write) poll_interval_ = kShortSharingInterval;
    // 3. Offer the history to the standbys, but only while it is the one that survives.
    if (grant.may_write) {
      copy_.set_written(notice.seq, view_.seq, view_.leased_at);
      if (now() - term_.published_at >= kHaPublishInterval || !has_caught_up()) {
        term_.published_at = now();
        grant.awaited_seq = view_.seq;
        describe();
      }
      admit_followers(notice);
      confirm_commands(notice);
    } else {
      own_.followers.clear();
    }
    // 4. Send the daemon the rules of all members, and the records that its journal must keep.
    grant.rules = own_.rules.added;
    for (const auto& [host, report] : reports_)
      grant.rules.insert(report.rules.configured.begin(), report.rules.configured.end());
    list_copies(grant);
    context_.send_grant(grant);
  }

  /// Does one step of the work for which the daemon must not write. Returns true if none is left.
  bool prepare_repository(const client::HistoryNotice& notice) {
    const bool is_writing = notice.is_writing || daemon_.grant.may_write;
    const auto is_late = [this](const auto& peer) { return peer.second.term != view_.term; };
    if (!is_writing && now() - term_.started_at < kCopyReportTimeout &&
        std::ranges::any_of(peers(), is_late))
      return false;
    if (const auto better = find_better_copy(notice, is_writing)) {
      if (is_writing) return false;
      take_copy(better->first, better->second);
      return false;
    }
    client::RuleSet rules = unapplied_rules();
    const bool may_expire = context_.config.history_max_age.count() != 0 &&
                            now() - maintained_at_ > kEarlierExpiryInterval;
    const bool affects_earlier = (may_expire || !rules.empty()) && copy_.has_earlier_copies();
    for (const std::string& rule : daemon_.purged) rules.erase(rule);
    if (rules.empty() && !affects_earlier) {
      own_.applied = own_.rules.purged;
      return true;
    }
    if (now() < next_maintenance_) return true;
    if (!is_writing) maintain(rules);
    return false;
  }

  /// Returns true if this leader still intends to continue the copy on `host`.
  bool needs_copy(const std::string& host, const client::HistoryNotice& notice, bool is_writing) {
    const HistoryReport& report = reports_.at(host);
    if (report.term != view_.term || report.seq > view_.seq || own_.followers.contains(host) ||
        term_.fetch_attempts[host].count >= kMaxFetchAttempts)
      return false;
    // The history is interrupted only to close a gap.
    if (is_writing && report.last_missing >= own_.last_missing) return false;
    return is_better_copy(report, own_, notice.journal_start);
  }

  /// Returns the best of the needed copies for which an attempt is due.
  std::optional<std::pair<Member, HistoryReport>> find_better_copy(
      const client::HistoryNotice& notice, bool is_writing) {
    std::optional<std::pair<Member, HistoryReport>> best;
    for (const auto& [member, report] : peers()) {
      // A standby may still be fetching from this host, and rely on its applied rules. A member
      // that lacks one applies it first; see stand_by().
      if (!std::ranges::includes(report.applied, own_.applied)) continue;
      if (needs_copy(member.name, notice, is_writing) &&
          now() >= term_.fetch_attempts[member.name].next_at &&
          (!best || is_better_copy(report, best->second, notice.journal_start)))
        best.emplace(member, report);
    }
    return best;
  }

  void take_copy(const Member& member, const HistoryReport& report) {
    spdlog::info("history: continuing from the copy on {} (up to #{})", member.name, report.seq);
    daemon_.purged.clear();
    Result<bool> is_complete = false;
    while (is_complete && !*is_complete) is_complete = fetch(member, report);
    FetchAttempts& attempts = term_.fetch_attempts[member.name];
    attempts.count = is_complete ? kMaxFetchAttempts : attempts.count + 1;
    attempts.next_at = now() + std::chrono::seconds((1U << attempts.count) / 8);
    if (is_complete && !copy_.has_earlier_copies()) own_.applied = report.applied;
    if (!is_complete)
      warn_once("fetch the copy on " + member.name, tl::unexpected(is_complete.error()));
  }

  /// Returns true if the history has reached this term, so that any gap before it is known.
  [[nodiscard]] bool has_caught_up() const { return own_.seq >= std::max<Seq>(term_.first_seq, 1); }

  void admit_followers(const client::HistoryNotice& notice) {
    if (!has_caught_up() || find_better_copy(notice, true)) return;
    for (const auto& [member, report] : peers()) {
      if (report.term == view_.term && !needs_copy(member.name, notice, true))
        own_.followers.insert(member.name);
    }
  }

  /// The rules of these commands are already in etcd.
  void confirm_commands(const client::HistoryNotice& notice) {
    if (std::exchange(daemon_.command, notice.command) != notice.command) {
      ++own_.commands;
      daemon_.command_at = now();
    }
    const auto is_awaited = [this](const auto& peer) {
      const HistoryReport& report = peer.second;
      return report.term == view_.term && report.error.empty() && report.commands < own_.commands;
    };
    if (now() - daemon_.command_at < kCommandCopyTimeout &&
        std::ranges::any_of(peers(), is_awaited)) {
      poll_interval_ = kShortSharingInterval;
    } else {
      daemon_.grant.command = notice.command;
    }
  }

  /// Selects the records that the journal keeps.
  void list_copies(client::HistoryGrant& grant) {
    const auto is_within = [this](Seq seq, Seq limit) { return seq + limit >= view_.seq; };
    grant.copies.clear();
    grant.keeps_whole_journal = !grant.may_write || !has_caught_up();
    // A member without a report may yet start, and bring the records of our gap.
    if (peers().size() + 1 < view_.members.size() && own_.last_missing != 0 &&
        is_within(own_.last_missing, kMaxRecordsForCopy))
      grant.keeps_whole_journal = true;
    for (const auto& [member, report] : peers()) {
      const bool is_active = now() - advanced_at_[member.name] < kHaCopyIdleAfter ||
                             (report.seq != 0 && report.last_missing < own_.last_missing);
      if (!is_within(report.seq, is_active ? kMaxRecordsForCopy : kMaxRecordsForIdleCopy)) continue;
      grant.copies.insert(report.seq);
      // A standby can lead without a gap only if the journal continues its copy. Stop trimming
      // the journal until this copy has reached the journal's first record.
      if (is_active && report.seq < daemon_.notice->journal_start) grant.keeps_whole_journal = true;
    }
  }

  const Context context_;
  const std::string& host_ = context_.host;
  HaRepository& copy_ = context_.copy;
  const ReadRequest reports_request_ = history_reports_request(context_.store);
  std::optional<std::string> saved_rules_;  ///< nullopt until the file has been read
  HistoryReport own_;
  HistoryReports reports_;
  std::map<std::string, Time> advanced_at_;  ///< when each copy last advanced or was up to date
  client::RuleSet configured_;               ///< without the removed rules in `own_`
  std::optional<Seq> rule_removed_seq_;
  StoreView view_;
  Term term_;
  DaemonState daemon_;
  Time followed_at_ = now(), maintained_at_ = now(), next_maintenance_{};
  std::set<std::string> failing_actions_;
  Time poll_interval_{};
};

}  // namespace

bool StoreView::update(const Leader& source) {
  const LeaderKey& key = source.latest_seen();
  const bool is_new = term != key.term || is_leader != source.is_active();
  if (is_new) std::exchange(cancellation, {}).request_stop();
  leader = key.host;
  term = key.term;
  seq = key.seq;
  is_leader = source.is_active();
  if (members != source.members()) members = source.members();
  return is_new;
}

std::unique_ptr<HistorySharer> HistorySharer::create(Context context) {
  return std::make_unique<Sharer>(std::move(context));
}

}  // namespace vxs::replication
