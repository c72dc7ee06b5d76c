// Decides which copy of an HA store's history survives, and keeps this member's copy equal to it
// (docs/explanation/replication.md, "The HA store's history").
//
// Invariants, which tests/integration/replication/simulated_history.cc checks:
// 1. The repository has one writer: it is fetched or maintained only while no daemon writes it.
// 2. A standby replaces its copy only after the leader of the term has declined that copy.
// 3. The journal keeps the records that a reported copy lacks, up to kMaxRecordsForCopy. With rule
//    2, a gap therefore disappears once the leader reaches a copy that has its records.
// 4. A redaction is confirmed only when etcd has its rules.
// 5. A report lists a rule as applied only if the copy holds no value that matches it. No later
//    fetch brings one back, so other members can rely on a report that is out of date.
#pragma once

#include <functional>
#include <memory>
#include <stop_token>

#include "daemon/config/config.hh"
#include "replication/copies/copies.hh"
#include "replication/ha/history_reports.hh"
#include "replication/ha/leader.hh"

namespace vxs::replication {

/// This member's repository. The methods block until they have finished or `stop` is requested.
class HaRepository {
 public:
  virtual ~HaRepository() = default;

  [[nodiscard]] virtual bool has_earlier_copies() const = 0;
  /// Declares that this host's daemon writes the repository, and has published the records up to
  /// `history_seq`. The store was at `seq` at the given time.
  virtual void set_written(Seq history_seq, Seq seq, HistoryAgeMeter::Clock::time_point time) = 0;
  /// Updates `seq`, `last_missing` and the added rules, if the repository has changed.
  virtual Result<void> describe(HistoryReport& report, const std::stop_token& stop) = 0;
  /// Makes the repository a copy of the one on `source`. Returns false if another call has more to
  /// fetch.
  virtual Result<bool> fetch(const Member& source, const std::stop_token& stop) = 0;
  [[nodiscard]] virtual bool is_maintenance_due() const = 0;
  /// Deletes the epochs that have expired or hold a value matching `rules`. The earlier copies also
  /// get the repository's own rules.
  virtual Result<void> maintain(const client::RuleSet& rules, const std::stop_token& stop) = 0;
};

/// The state of the store, as the Leader has last seen it.
struct StoreView {
  std::string leader;
  std::uint64_t term = 0;
  Seq seq = 0;
  HistoryAgeMeter::Clock::time_point leased_at;  ///< when the leader last had a valid lease
  bool is_leader = false;
  std::vector<Member> members;
  std::stop_source cancellation;  ///< of the work for this term and role

  /// Sets all but `leased_at`. Returns true if a new term or role has cancelled the previous work.
  bool update(const Leader& source);
};

/// Works in rounds that each start from the members' reports. Not thread-safe.
class HistorySharer {
 public:
  struct Context {
    std::string host, store, rules_file;
    const config::Config& config;  ///< of the store's daemon
    HaRepository& copy;
    Etcd& etcd;
    Env& env;
    std::function<Time()> clock;
    std::function<void(const client::HistoryGrant&)> send_grant;
  };
  /// The references in `context` must outlive the result.
  [[nodiscard]] static std::unique_ptr<HistorySharer> create(Context context);
  virtual ~HistorySharer() = default;

  virtual void on_notice(client::HistoryNotice notice) = 0;
  virtual void on_daemon_exit() = 0;
  /// Returns the delay until the next round. A notice or a new term makes it due at once.
  [[nodiscard]] virtual Time run_round(StoreView view) = 0;
  /// Returns the argument for Leader::set_yielding().
  [[nodiscard]] virtual bool should_yield() const = 0;
};

}  // namespace vxs::replication
