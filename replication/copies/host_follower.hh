// Maintains this machine's copy of one host's history. See README.md for the rules.
#pragma once

#include <optional>
#include <string>

#include "daemon/client/copies.hh"
#include "replication/copies/allowance.hh"
#include "replication/copies/inventory.hh"
#include "replication/copies/worker_slots.hh"

namespace vxs::replication {

/// The parts of a machine that its followers share.
struct FollowerContext {
  std::string name;  ///< of this machine
  client::CopyPaths paths;
  OpenHistory open;
  WorkerSlots slots{};
};

/// The input of a round.
struct CopyPlan {
  /// An error until etcd has been read. It may be newer than the survey's.
  Result<CopyPolicy> policy;
  CopySurvey survey{};
  CopySpace space{};
};

[[nodiscard]] tl::unexpected<Error> no_space_error(const std::string& machine,
                                                   const CopySpace& space);

/// Not thread-safe.
class HostFollower {
 public:
  using Clock = std::chrono::steady_clock;
  /// How long after a query this machine keeps trying to create a copy on demand.
  static constexpr std::chrono::minutes kInUseFor{10};
  /// How long such a copy outlasts its last use.
  static constexpr std::chrono::hours kKeptFor{24};

  /// `context` must outlive this object.
  HostFollower(FollowerContext& context, std::string host, std::stop_token stop)
      : context_(context), host_(std::move(host)), stop_(std::move(stop)) {}

  /// Deletes, fetches and expires as necessary. `used_at` is the time of the last query. Returns
  /// the reason if the copy could not be updated from its host.
  [[nodiscard]] Result<void> run_round(const CopyPlan& plan,
                                       std::optional<Clock::time_point> used_at);

  /// Describes the copy, except for `is_stale` and `error`.
  [[nodiscard]] CopyEntry entry() const;
  /// Returns whether the last round made progress, but left older changes for the next one.
  [[nodiscard]] bool has_more() const { return has_more_; }

 private:
  [[nodiscard]] CopyOptions options(const CopyPlan& plan) const;
  [[nodiscard]] bool has_directory() const;
  [[nodiscard]] Result<void> apply_deletions(const CopyPlan& plan);
  [[nodiscard]] Result<void> delete_older_than(CopyGeneration generation);
  [[nodiscard]] Result<void> delete_unused(const CopyPlan& plan, Clock::duration unused);
  [[nodiscard]] Result<void> follow_host(const CopyPlan& plan);
  [[nodiscard]] Result<void> follow_servers(const CopyPlan& plan, const CopySurvey& survey);
  [[nodiscard]] Result<void> fetch(const CopyPlan& plan, const Member& peer,
                                   const SourceState& state);
  void fetch_earlier(const CopyPlan& plan);
  [[nodiscard]] Result<void> run(Result<CopyWorker> worker) const;

  FollowerContext& context_;
  const std::string host_;
  const std::string repository_ = context_.paths.copy(host_);
  const std::stop_token stop_;
  const Clock::time_point started_at_ = Clock::now();
  Sharing sharing_ = Sharing::kShared;
  CopyGeneration generation_ = 0;
  bool has_more_ = false, was_following_ = false;
  std::map<std::string, std::size_t> earlier_seen_;  ///< CopyEntry::earlier of each history server
  Clock::time_point next_maintenance_{};
  struct Failure {
    Error error;
    Clock::time_point retry_at;
  };
  std::map<std::string, Failure> failures_;  ///< of the last fetch from each peer
};

}  // namespace vxs::replication
