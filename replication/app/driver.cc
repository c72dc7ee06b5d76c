#include "replication/app/driver.hh"

#include <fmt/format.h>

#include <deque>
#include <set>
#include <variant>

#include "daemon/logging/spdlog.hh"
#include "replication/app/os.hh"
#include "replication/app/status_file.hh"
#include "store/base/byte_size.hh"
#include "store/base/plural.hh"

namespace vxs::replication {
namespace {

/// Logs replication stalls and their end. Each distinct cause is logged once, because the first
/// error may be only a timeout that hides the real cause.
class StallLogger {
 public:
  /// Reports an error that started at `since`, or success if `error` is empty.
  void update(const std::string& error, Time since) {
    if (error.empty() && !logged_causes_.empty()) {
      spdlog::info("replication resumed after {} s", (now() - since_) / std::chrono::seconds(1));
    }
    if (error.empty()) return logged_causes_.clear();
    if (logged_causes_.empty()) since_ = since;
    const std::string cause = error.substr(error.find(": ") + 1);  // strip the member's address
    if (logged_causes_.size() < kMaxCauses && logged_causes_.insert(cause).second) {
      spdlog::warn("replication stalled: {}", error);
    }
  }

 private:
  static constexpr std::size_t kMaxCauses = 8;
  std::set<std::string> logged_causes_;
  Time since_{};
};

/// Errors are reported only after this long without a success. Occasional failures are normal, for
/// example during an etcd leader election.
constexpr Time kStallThreshold = std::chrono::seconds(3);

/// Periodically compacts etcd's history. etcd keeps every past value of a key, and each heartbeat
/// adds one.
class Compactor {
 public:
  explicit Compactor(Etcd& etcd) : etcd_(etcd) {}
  void maybe_compact(std::int64_t revision) {
    if (now() < next_run_) return;
    next_run_ = now() + kInterval;
    recent_revisions_.push_back(revision);
    if (recent_revisions_.size() <= kRetainedIntervals) return;
    const auto result = etcd_.compact(recent_revisions_.front());
    recent_revisions_.pop_front();
    // An "already compacted" error is expected, because other hosts compact the same cluster.
    if (result || has_warned_ || result.error().message.find("compacted") != std::string::npos)
      return;
    has_warned_ = true;
    spdlog::warn(
        "cannot compact etcd: {}. Its database will keep growing unless its members run with "
        "--auto-compaction-retention=5m",
        result.error().message);
  }

 private:
  static constexpr Time kInterval = std::chrono::minutes(1);
  /// Minutes of history to keep, so that paginated reads can finish.
  static constexpr std::size_t kRetainedIntervals = 5;
  Etcd& etcd_;
  std::deque<std::int64_t> recent_revisions_;
  Time next_run_{};
  bool has_warned_ = false;
};

/// Executes the actions of a Leader, and logs and records their results.
class Loop {
 public:
  Loop(Leader& leader, Etcd& etcd, Host& host, const std::string& status_directory)
      : leader_(leader), etcd_(etcd), host_(host), status_(status_directory) {}

  Result<void> run() {
    while (!is_finished_) {
      Action action = leader_.next_action(now(), current_timestamp());
      std::visit([this](auto& alternative) { execute(alternative); }, action);
      log_obstacle();
      status_.update(leader_, etcd_, describe_outage(), host_.is_leader_unreachable());
    }
    return result_;
  }

 private:
  void execute(const Wait& wait) {
    if (!wait.journal_error.empty()) journal_stalls_.update(wait.journal_error, now());
    // With a long TTL, the status file must still be refreshed.
    host_.process_events(leader_, std::min(wait.deadline, now() + std::chrono::seconds(1)));
  }
  void execute(const ReadRequest& read) {
    const Time sent_at = now();
    const auto page = etcd_.read(read);
    // etcd still serves reads when it is full or when we lack write permission, so a successful
    // read must not clear a write error.
    if (!page || !last_write_failed_) record_result(page ? std::string() : page.error().message);
    leader_.on_reply(sent_at, now(), page);
    host_.process_events(leader_, sent_at);
  }
  void execute(const Commit& commit) {
    const Time sent_at = now();
    const CommitResult committed = etcd_.commit(*commit.transaction);
    last_write_failed_ = !committed.error.empty();
    record_result(committed.error);
    if (committed.error.empty()) status_.record_commit(now() - sent_at);
    leader_.on_reply(sent_at, now(), committed);
    if (committed.error.empty()) journal_stalls_.update({}, {});
    host_.process_events(leader_, sent_at);
    if (committed.revision > 0) compactor_.maybe_compact(committed.revision);
  }
  void execute(const Fence& fence) { host_.fence(leader_, fence.host); }
  void execute(const Install& install) {
    spdlog::info("restored the journal from etcd up to #{} ({}, {})", install.restored.seq,
                 plural(install.restored.files, "file"), format_size(install.restored.bytes));
    if (const auto installed = host_.install(); !installed)
      return leader_.give_up(now(), installed.error().message);
    leader_.on_installed();
    status_.record_failover();
  }
  void execute(const StepDown& step_down) {
    spdlog::warn("{}", step_down.reason);
    host_.stop();
    leader_.on_stepped_down();
    last_write_failed_ = false;
  }
  void execute(const Fail& failure) { exit_with_error(failure.reason); }
  void execute(const Exit& /*exit*/) { is_finished_ = true; }

  void exit_with_error(const std::string& reason) {
    host_.stop();
    result_ = rejected(reason);
    is_finished_ = true;
  }
  void log_obstacle() {
    if (leader_.obstacle() == logged_obstacle_) return;
    logged_obstacle_ = leader_.obstacle();
    if (!logged_obstacle_.empty()) spdlog::error("cannot serve: {}", logged_obstacle_);
  }
  void record_result(const std::string& error) {
    error_ = error;
    if (error.empty()) last_success_ = now();
    if (!error.empty()) status_.record_error(error);
    if (error.empty() || now() - last_success_ > kStallThreshold)
      etcd_stalls_.update(error, last_success_);
  }

  /// Describes the current etcd outage for the status file, or returns "" if there is none.
  [[nodiscard]] std::string describe_outage() const {
    const Time elapsed = now() - last_success_;
    if (error_.empty() || elapsed < kStallThreshold) return {};
    return fmt::format("no quorum for {} s: {}", elapsed / std::chrono::seconds(1), error_);
  }

  Leader& leader_;
  Etcd& etcd_;
  Host& host_;
  StatusFile status_;
  StallLogger etcd_stalls_, journal_stalls_;
  Compactor compactor_{etcd_};
  Time last_success_ = now();
  std::string error_;               ///< error of the last request; empty if it succeeded
  bool last_write_failed_ = false;  ///< the last transaction failed with an error
  std::string logged_obstacle_;
  Result<void> result_;
  bool is_finished_ = false;
};

}  // namespace

Result<void> run(Leader& leader, Etcd& etcd, Host& host, const std::string& status_directory) {
  return Loop(leader, etcd, host, status_directory).run();
}

}  // namespace vxs::replication
