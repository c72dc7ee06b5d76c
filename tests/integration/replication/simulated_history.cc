#include "tests/integration/replication/simulated_history.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "replication/ha/history_sharer.hh"
#include "store/base/replace_file.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::test {
namespace {

using namespace vxs::replication;
using client::RuleSet;

constexpr const char* kSimulatedRulesFile = "/state/rules";

// Returns the rule that matches the value in a record.
std::string rule_for(Seq seq) { return fmt::format("/secret{}", seq % 16); }

struct ModelRepository {
  Seq seq = 0, last_missing = 0;
  RuleSet rules;
  RuleSet secrets;                 // the rules that match one of its values
  std::optional<RuleSet> earlier;  // the same for the earlier copies

  [[nodiscard]] bool holds(const std::string& rule) const {
    return secrets.contains(rule) || (earlier && earlier->contains(rule));
  }
  void redact(const std::string& rule) {
    rules.insert(rule);
    secrets.erase(rule);
  }
  void redact_earlier() {
    if (earlier) std::erase_if(*earlier, [this](const auto& rule) { return rules.contains(rule); });
  }
  // Has the effect of reconcile() and a fetch, with CopyOptions::is_ha_store.
  void follow(const ModelRepository& source) {
    if (seq != 0 && source.last_missing > last_missing) {
      if (!earlier) earlier.emplace();
      earlier->merge(secrets);
    }
    seq = source.seq;
    last_missing = source.last_missing;
    secrets = source.secrets;
    rules.insert(source.rules.begin(), source.rules.end());
    redact_earlier();
  }
};

class SharerProcess;

struct ModelMember {
  ModelRepository repository;
  std::optional<std::string> rules_file;
  HistoryReport report;                    // as in etcd
  std::set<std::uint64_t> admitted_in;     // terms
  std::shared_ptr<SharerProcess> process;  // a killed one lasts until its round returns
};

struct ModelPool {
  SimulatedWorld& world;
  const FaultSchedule& schedule;
  SimulationResult& result;
  config::Config config{};
  std::array<ModelMember, kSimulatedHosts> members{};
  Seq journal_start = 0;
  RuleSet published{}, confirmed{};  // redactions

  ModelMember& member(int host) { return members.at(static_cast<std::size_t>(host)); }
  static int number_of(const std::string& host) { return host.back() - '0'; }
};

// One run of a replicator: a sharer, with its repository, its etcd client and its daemon.
class SharerProcess final : public HaRepository, public Etcd {
 public:
  SharerProcess(ModelPool& pool, int host, Leader& leader)
      : pool_(pool), host_(host), leader_(&leader) {
    if (member_.rules_file && !write_state_file(env_, kSimulatedRulesFile, *member_.rules_file))
      world_.fail("cannot restore the rules file");
    sharer_ =
        HistorySharer::create({.host = leader.options().host,
                               .store = leader.options().store,
                               .rules_file = kSimulatedRulesFile,
                               .config = pool.config,
                               .copy = *this,
                               .etcd = *this,
                               .env = env_,
                               .clock = [this] { return world_.clock(host_); },
                               .send_grant = [this](const auto& grant) { receive_grant(grant); }});
    tick();
  }

  void kill() {
    leader_ = nullptr;
    daemon_.reset();
    if (const auto text = env_.read_file(kSimulatedRulesFile)) member_.rules_file = *text;
  }

  void update(bool has_daemon) {
    leader_->set_yielding(should_yield_);
    if (view_.update(*leader_)) is_woken_ = true;
    if (has_daemon == daemon_.has_value()) return;
    daemon_ = has_daemon ? std::optional(Daemon()) : std::nullopt;
    is_woken_ = has_lost_daemon_ = true;
    unread_notice_.reset();
  }

 private:
  struct Daemon {
    client::HistoryGrant grant;
    client::HistoryNotice notice;
    std::string sent;
  };

  void tick() {
    world_.after(host_, world_.random_duration(10, 150), [this] {
      tick();
      if (daemon_) run_daemon(*daemon_);
      if (!is_in_round_ && (is_woken_ || world_.clock(host_) >= next_round_)) run_round();
    });
  }

  void run_round() {
    const auto keep_alive = member_.process;
    is_woken_ = false;
    is_in_round_ = true;
    if (std::exchange(has_lost_daemon_, false)) sharer_->on_daemon_exit();
    if (const auto notice = std::exchange(unread_notice_, {})) sharer_->on_notice(*notice);
    const Time delay = sharer_->run_round(view_);
    next_round_ = world_.clock(host_) + delay;
    should_yield_ = sharer_->should_yield();
    is_in_round_ = false;
  }

  // Lets other events happen. Returns false if this process has been killed.
  bool take_time(std::int64_t max_ms) {
    if (leader_ != nullptr && world_.has_faults())
      world_.pass(world_.random_duration(0, world_.chance(10) ? 10 * max_ms : max_ms));
    return leader_ != nullptr;
  }

  // --- The daemon, as in daemon/history/shared_history.cc ---

  void receive_grant(const client::HistoryGrant& grant) {
    if (!daemon_ || has_lost_daemon_) return;
    daemon_->grant = grant;
    if (grant.command != daemon_->notice.command) return;
    for (const std::string& rule : daemon_->notice.rules.purged) {
      if (!pool_.published.contains(rule)) world_.fail("invariant 4: etcd lacks a confirmed rule");
      if (pool_.confirmed.insert(rule).second) ++pool_.result.redactions;
    }
  }

  void run_daemon(Daemon& daemon) {
    auto& [grant, notice, sent] = daemon;
    // The history process takes a while to exit.
    notice.is_writing = grant.may_write || (notice.is_writing && world_.chance(70));
    if (notice.is_writing) {
      write_history(pool_.schedule.ignores_shared_rules ? RuleSet() : grant.rules);
      notice.seq = repository_.seq;
    }
    if (world_.clock(host_) < leader_->lease().expiry) {
      if (grant.may_write && world_.has_faults() && world_.chance(10)) redact(notice);
      trim_journal(grant, notice.seq);
    }
    notice.journal_start = pool_.journal_start;
    if (const std::string text = notice.format(); std::exchange(sent, text) == text) return;
    unread_notice_ = notice;
    if (pool_.schedule.hides_history_process) unread_notice_->is_writing = false;
    is_woken_ = true;
  }

  void write_history(const RuleSet& shared_rules) {
    const Seq durable = leader_->lease().seq;
    if (repository_.seq < pool_.journal_start && pool_.journal_start <= durable) {
      repository_.seq = repository_.last_missing = pool_.journal_start;
      ++pool_.result.gaps;
    }
    while (repository_.seq < durable) {
      const std::string rule = rule_for(++repository_.seq);
      if (!repository_.rules.contains(rule) && !shared_rules.contains(rule))
        repository_.secrets.insert(rule);
    }
  }

  void redact(client::HistoryNotice& notice) {
    const std::string rule = rule_for(repository_.seq);
    repository_.redact(rule);
    notice.rules.merge_added({.added = {rule}, .purged = {rule}});
    ++notice.command;
  }

  void trim_journal(const client::HistoryGrant& grant, Seq written) {
    if (!pool_.schedule.ignores_copies) {
      if (grant.keeps_whole_journal) return;
      const auto oldest = grant.copies.lower_bound(pool_.journal_start);
      if (oldest != grant.copies.end()) written = std::min(written, *oldest);
    }
    pool_.journal_start = std::max(pool_.journal_start, written);
  }

  // --- HaRepository ---

  [[nodiscard]] bool has_earlier_copies() const override { return repository_.earlier.has_value(); }
  [[nodiscard]] bool is_maintenance_due() const override { return false; }
  void set_written(Seq /*history_seq*/, Seq /*seq*/,
                   HistoryAgeMeter::Clock::time_point /*time*/) override {}

  Result<void> describe(HistoryReport& report, const std::stop_token& /*stop*/) override {
    report.seq = repository_.seq;
    report.last_missing = repository_.last_missing;
    report.rules.added.insert(repository_.rules.begin(), repository_.rules.end());
    return {};
  }

  Result<void> start_worker(const std::stop_token& stop) {
    if (!take_time(100) || stop.stop_requested()) return io_error("cancelled");
    if (daemon_ && daemon_->notice.is_writing) world_.fail("invariant 1: there are two writers");
    return {};
  }

  Result<bool> fetch(const Member& source, const std::stop_token& stop) override {
    VXS_TRY(start_worker(stop));
    if (!view_.is_leader && !member_.admitted_in.contains(view_.term))
      world_.fail("invariant 2: a standby follows a leader that has not declined its copy");
    const int number = ModelPool::number_of(source.name);
    const ModelMember& peer = pool_.member(number);
    if (!peer.process || !world_.is_connected(host_) || !world_.is_connected(number) ||
        peer.repository.seq == 0 || (world_.has_faults() && world_.chance(20)))
      return io_error("cannot fetch");
    repository_.follow(peer.repository);
    check_applied_rules();
    if (view_.is_leader) ++pool_.result.adopted_copies;
    VXS_TRY(start_worker(stop));
    return true;
  }

  Result<void> maintain(const RuleSet& rules, const std::stop_token& stop) override {
    VXS_TRY(start_worker(stop));
    if (repository_.seq == 0) return {};
    for (const std::string& rule : rules) repository_.redact(rule);
    repository_.redact_earlier();
    return {};
  }

  // --- Etcd ---

  Etcd* call_etcd() { return take_time(10) ? world_.reach_etcd(host_) : nullptr; }
  Result<EtcdMembership> membership() override { return io_error("not simulated"); }
  Result<EtcdHealth> health() override { return io_error("not simulated"); }

  Result<Page> read(const ReadRequest& request) override {
    Etcd* const etcd = call_etcd();
    if (etcd == nullptr) return io_error("timeout");
    return etcd->read(request);
  }

  CommitResult commit(const Transaction& transaction) override {
    Etcd* const etcd = call_etcd();
    if (etcd == nullptr) return {};
    const CommitResult result = etcd->commit(transaction);
    if (result.outcome == CommitResult::Outcome::kCommitted)
      check_report(HistoryReport::parse(transaction.puts.at(0).value));
    return call_etcd() != nullptr ? result : CommitResult();  // The reply may be lost.
  }

  void check_report(const HistoryReport& report) {
    member_.report = report;
    pool_.published.insert(report.rules.purged.begin(), report.rules.purged.end());
    for (const std::string& host : report.followers)
      pool_.member(ModelPool::number_of(host)).admitted_in.insert(report.term);
    check_applied_rules();
  }

  void check_applied_rules() {
    for (const std::string& rule : member_.report.applied) {
      if (repository_.holds(rule)) world_.fail("invariant 5: a copy holds a redacted value");
    }
  }

  ModelPool& pool_;
  SimulatedWorld& world_ = pool_.world;
  const int host_;
  ModelMember& member_ = pool_.member(host_);
  ModelRepository& repository_ = member_.repository;
  Leader* leader_;  // nullptr once killed
  store::test::FaultEnv env_;
  std::unique_ptr<HistorySharer> sharer_;
  StoreView view_;
  std::optional<Daemon> daemon_;
  std::optional<client::HistoryNotice> unread_notice_;
  Time next_round_{};
  bool is_in_round_ = false, is_woken_ = false, has_lost_daemon_ = false, should_yield_ = false;
};

class HistoryModel final : public SimulatedHistory {
 public:
  explicit HistoryModel(ModelPool pool) : pool_(std::move(pool)) {}

  void start(int host, Leader& leader) override {
    pool_.member(host).process = std::make_shared<SharerProcess>(pool_, host, leader);
  }
  void kill(int host) override {
    if (const auto process = std::exchange(pool_.member(host).process, {})) process->kill();
  }
  void update(int host, bool has_daemon) override {
    if (const auto& process = pool_.member(host).process) process->update(has_daemon);
  }

  void lose_disk(int host) override {
    ModelMember& victim = pool_.member(host);
    const auto can_replace = [&](const ModelMember& other) {
      return &other != &victim && other.repository.last_missing == 0 &&
             other.report.last_missing == 0 &&
             std::min(other.repository.seq, other.report.seq) >=
                 std::max<Seq>(pool_.journal_start, 1);
    };
    if (std::ranges::none_of(pool_.members, can_replace)) return;
    victim.repository = {};
    victim.rules_file.reset();
  }

  void check_settled(Seq seq) override {
    for (const ModelMember& member : pool_.members) {
      if (member.repository.seq != seq) pool_.world.fail("a copy has not caught up");
      if (member.repository.last_missing != 0) pool_.world.fail("invariant 3: a gap has remained");
      for (const std::string& rule : pool_.confirmed) {
        if (member.repository.holds(rule)) pool_.world.fail("a redaction has not reached a copy");
      }
    }
    if (pool_.journal_start != seq) pool_.world.fail("the journal is not trimmed");
  }

 private:
  ModelPool pool_;
};

}  // namespace

std::unique_ptr<SimulatedHistory> SimulatedHistory::create(SimulatedWorld& world,
                                                           const FaultSchedule& schedule,
                                                           SimulationResult& result) {
  return std::make_unique<HistoryModel>(ModelPool{world, schedule, result});
}

}  // namespace vxs::test
