#include "replication/app/driver.hh"

#include <fmt/format.h>

#include <cerrno>
#include <set>
#include <utility>
#include <variant>

#include "daemon/logging/spdlog.hh"
#include "replication/app/status_file.hh"
#include "replication/pool/os.hh"
#include "store/base/byte_size.hh"
#include "store/base/plural.hh"

namespace vxs::replication {
namespace {

/// Logs replication stalls and their end. Each distinct cause is logged once, because the first
/// error may be only a timeout that hides the real cause.
class StallLogger {
 public:
  /// Reports an error that started at `since`, or success if `error` is empty. Errors with the same
  /// `code`, other than 0, have the same cause.
  void update(const std::string& error, Time since, int code = 0) {
    if (error.empty() && !logged_causes_.empty()) {
      spdlog::info("replication resumed after {} s", (now() - since_) / std::chrono::seconds(1));
    }
    if (error.empty()) return logged_causes_.clear();
    if (logged_causes_.empty()) since_ = since;
    const std::pair cause(code, code == 0 ? error : std::string());
    if (logged_causes_.size() < kMaxCauses && logged_causes_.insert(cause).second) {
      spdlog::warn("replication stalled: {}", error);
    }
  }

 private:
  static constexpr std::size_t kMaxCauses = 8;
  std::set<std::pair<int, std::string>> logged_causes_;
  Time since_{};
};

/// Errors are reported only after this long without a success. Occasional failures are normal, for
/// example during an etcd leader election.
constexpr Time kStallThreshold = std::chrono::seconds(3);

/// Executes the actions of a Replicator, and logs and records their results.
class Loop {
 public:
  Loop(Replicator& replicator, Etcd& etcd, Host& host, const std::string& status_directory)
      : replicator_(replicator), etcd_(etcd), host_(host), status_(status_directory) {}

  Result<void> run() {
    while (!is_finished_) {
      Action action = replicator_.next_action(now(), current_timestamp());
      std::visit([this](auto& alternative) { execute(alternative); }, action);
      log_obstacle();
      status_.update(replicator_, describe_outage(), host_.is_leader_unreachable());
    }
    return result_;
  }

 private:
  void execute(const Wait& wait) {
    // A back-off after an error from etcd reveals nothing about the journal.
    if (error_.empty()) journal_stalls_.update(wait.journal_error, now());
    // With a long TTL, the status file must still be refreshed.
    host_.process_events(std::min(wait.deadline, now() + std::chrono::seconds(1)));
  }
  void execute(const ReadRequest& read) {
    const Time sent_at = now();
    const auto page = etcd_.read(read);
    // etcd still serves reads when it is full or when we lack write permission, so a successful
    // read must not clear a write error.
    if (!page) record_result(page.error().text(), page.error().code);
    if (page && !last_write_failed_) record_result({}, 0);
    replicator_.on_reply(sent_at, now(), page);
    host_.process_events(sent_at);
  }
  void execute(const Commit& commit) {
    const Time sent_at = now();
    const CommitResult committed = etcd_.commit(*commit.transaction);
    last_write_failed_ = !committed.error.empty();
    record_result(committed.error, committed.error_code);
    if (committed.error.empty()) status_.record_commit(now() - sent_at);
    replicator_.on_reply(sent_at, now(), committed);
    host_.process_events(sent_at);
  }
  void execute(const Install& install) {
    spdlog::info("restored the journal from etcd up to #{} ({}, {})", install.seq,
                 plural(install.files, "file"), format_size(install.bytes));
    if (host_.install()) status_.record_failover();
  }
  void execute(const StepDown& step_down) {
    spdlog::warn("{}", step_down.reason);
    host_.stop();
    last_write_failed_ = false;
  }
  void execute(const Exit& /*exit*/) { is_finished_ = true; }

  void execute(const Fail& failure) {
    host_.stop();
    result_ = rejected(failure.reason);
    is_finished_ = true;
  }
  void log_obstacle() {
    if (replicator_.obstacle() == logged_obstacle_) return;
    logged_obstacle_ = replicator_.obstacle();
    if (!logged_obstacle_.empty()) spdlog::error("cannot serve: {}", logged_obstacle_);
  }
  void record_result(const std::string& error, int code) {
    error_ = error;
    error_code_ = code;
    if (error.empty()) last_success_ = now();
    if (!error.empty()) status_.record_error(code);
    if (error.empty() || now() - last_success_ > kStallThreshold)
      etcd_stalls_.update(error, last_success_, code);
  }

  /// Describes the current etcd outage for the status file, or returns "" if there is none.
  [[nodiscard]] std::string describe_outage() const {
    const Time elapsed = now() - last_success_;
    if (error_.empty() || elapsed < kStallThreshold) return {};
    return fmt::format("{} for {} s: {}", error_code_ == EBUSY ? "blocked" : "no quorum",
                       elapsed / std::chrono::seconds(1), error_);
  }

  Replicator& replicator_;
  Etcd& etcd_;
  Host& host_;
  StatusFile status_;
  StallLogger etcd_stalls_, journal_stalls_;
  Time last_success_ = now();
  std::string error_;  ///< error of the last request; empty if it succeeded
  int error_code_ = 0;
  bool last_write_failed_ = false;  ///< the last transaction failed with an error
  std::string logged_obstacle_;
  Result<void> result_;
  bool is_finished_ = false;
};

}  // namespace

Result<void> run(Replicator& replicator, Etcd& etcd, Host& host,
                 const std::string& status_directory) {
  return Loop(replicator, etcd, host, status_directory).run();
}

}  // namespace vxs::replication
