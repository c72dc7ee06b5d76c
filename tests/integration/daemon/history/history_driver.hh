// Drives a real history process as the daemon does, on a journal that the test writes itself.
#pragma once

#include <spdlog/sinks/ostream_sink.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "daemon/history/history_process.hh"
#include "daemon/logging/spdlog.hh"
#include "tests/support/daemon/broker_thread.hh"
#include "tests/support/eventually.hh"
#include "tests/support/history/git_tool.hh"

namespace vxs::daemon::history {

class HistoryDriver {
 public:
  static constexpr std::chrono::seconds kHangTimeout{300};

  // The arguments must outlive the driver. Every snapshot holds `tree`.
  HistoryDriver(const config::Config& config, store::Journal& journal, const store::Tree& tree,
                HistoryStartInfo start_info = {})
      : program_(
            config,
            [this](Descriptor channel) { return broker_.client().submit(std::move(channel)); }, {},
            std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon"),
        process_({.config = config,
                  .program = program_,
                  .overflow = overflow_,
                  .state_directory =
                      [this](bool) {
                        ++start_count_;
                        return Result<int>(-1);
                      },
                  .loop = loop_,
                  .journal = journal,
                  .tree = tree,
                  .take_snapshot =
                      [this, &journal, &tree] {
                        ++snapshot_count_;
                        return Snapshot{tree, journal.last_seq(), 1'700'000'000'000'000};
                      },
                  .on_durable =
                      [this, &journal](Seq seq) {
                        released_seq_ = std::max(released_seq_, seq);
                        journal.history_done(seq);
                      },
                  .hang_timeout = kHangTimeout,
                  .now = [this] { return now(); }},
                 start_info) {
    spdlog::set_default_logger(std::make_shared<spdlog::logger>(
        "test", std::make_shared<spdlog::sinks::ostream_sink_mt>(log_)));
    spdlog::set_pattern("%l: %v");
    process_.tick();
  }
  ~HistoryDriver() { spdlog::set_default_logger(previous_logger_); }
  HistoryDriver(const HistoryDriver&) = delete;
  HistoryDriver& operator=(const HistoryDriver&) = delete;

  HistoryProcess* operator->() { return &process_; }
  HistoryProcess& operator*() { return process_; }

  // Serves the process until `condition` is true. Returns false on timeout.
  template <typename Condition>
  bool run_until(Condition condition,
                 std::chrono::milliseconds timeout = support::kDefaultTimeout) {
    return support::eventually(
        [&] {
          process_.tick();
          loop_.run_once(true);
          return condition();
        },
        timeout);
  }
  bool run_until_durable(Seq seq) {
    return run_until([&] { return process_.durable_seq() == seq; });
  }
  bool run_until_state(HistoryProcess::State state) {
    return run_until([&] { return process_.status().state == state; });
  }
  void run_for(std::chrono::milliseconds time) {
    run_until([] { return false; }, time);
  }
  // From now on, only advance() moves the daemon's clock. The child process keeps the real one.
  void freeze_clock() { frozen_time_ = now(); }
  void advance_without_tick(std::chrono::milliseconds time) { frozen_time_.value() += time; }
  void advance(std::chrono::milliseconds time) {
    advance_without_tick(time);
    process_.tick();
  }
  bool advance_until_restart() {
    return run_until([this, before = start_count_] {
      if (start_count_ == before) advance(kHangTimeout / 4);
      return start_count_ > before;
    });
  }
  void stop() {
    process_.stop(std::chrono::minutes(2), [] {});
  }

  // Waits until the process has terminated `count` times, and its restart has been scheduled.
  bool run_until_exits(int count) {
    const auto is_exit = [](const std::string& line) { return line.ends_with("restarting it"); };
    return run_until([&] { return std::ranges::count_if(log(), is_exit) == count; });
  }

  // The journal may drop the records up to this one.
  [[nodiscard]] Seq released_seq() const { return released_seq_; }
  [[nodiscard]] int snapshot_count() const { return snapshot_count_; }
  [[nodiscard]] int start_count() const { return start_count_; }
  // Returns lines such as "error: cannot write history".
  [[nodiscard]] std::vector<std::string> log() const { return history_test::lines(log_.str()); }

 private:
  using Clock = HistoryProcess::Clock;

  [[nodiscard]] Clock::time_point now() const { return frozen_time_.value_or(Clock::now()); }

  std::optional<Clock::time_point> frozen_time_;
  std::shared_ptr<spdlog::logger> previous_logger_ = spdlog::default_logger();
  std::ostringstream log_;
  std::unique_ptr<Env> env_ = make_posix_env();
  store::OverflowEnv overflow_{*env_, ""};
  EventLoop loop_;
  Seq released_seq_ = 0;
  int snapshot_count_ = 0;
  int start_count_ = 0;
  supervisor::BrokerThread broker_;
  HistoryProgram program_;
  HistoryProcess process_;
};

}  // namespace vxs::daemon::history
