// Kills a supervised daemon that has many guests, and measures how long a connected client waits
// for the reply to a request sent at that moment. Prints a breakdown of the time. The "tail" is the
// number of journal records written since the last checkpoint, which the new daemon must replay.
//
// Exit status: 0 on success, 1 if --limit-ms was exceeded, 2 on error.

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <exception>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tests/bench/cpu_meter.hh"
#include "tests/bench/error.hh"
#include "tests/bench/guest_host.hh"
#include "tests/bench/sample_tree.hh"
#include "tests/bench/supervised.hh"

namespace {

using namespace vxs::bench;
using Clock = std::chrono::steady_clock;

constexpr int kReplyTimeoutMs = 120'000;
constexpr int kSettleMs = 300;
constexpr int kIdleTimeoutMs = 60'000;
constexpr std::size_t kLogTailBytes = 6000;

struct Options {
  std::uint32_t domains = 1000;
  std::vector<std::uint64_t> tails{0, 10'000, 100'000};
  unsigned runs = 5;
  double limit_ms = 0;  // 0 means no limit.
  bool guests = true;
  ServerPaths paths = default_server_paths();
};

double milliseconds(Clock::duration time) {
  return std::chrono::duration<double, std::milli>(time).count();
}

// The results of one restart. All times are measured from the SIGKILL.
struct RunResult {
  double exit_ms = 0;      // The old daemon has exited, which the supervisor can now detect.
  double main_ms = 0;      // The new daemon has entered main(), after exec and dynamic linking.
  double reply_ms = 0;     // The socket client has received its reply.
  double adjusted_ms = 0;  // reply_ms minus the time spent waiting for a CPU.
  double guest_ms = 0;     // A guest has received the reply to a request sent after reply_ms.
  std::string startup_timings;   // Start-up timings from the daemon's log.
  std::string replayed_records;  // Number of replayed journal records, from the daemon's log.
};

class Host {
 public:
  explicit Host(const Options& options)
      : options_(options), daemon_(options.paths, options.guests) {
    Connection toolstack(daemon_.socket_path());
    if (options.guests) {
      machine_.emplace(daemon_.machine_directory());
      guests_ = create_guests(*machine_, toolstack, options.domains);
    } else {
      write_domains(toolstack, options.domains);
    }
  }

  // Restarts the daemon cleanly, which writes the current state to a checkpoint.
  void checkpoint() {
    client_.reset();
    daemon_.restart_cleanly();
    client_.emplace(daemon_.socket_path());
    tail_ = 0;
  }

  void write_tail_to(std::uint64_t records) {
    if (records <= tail_) return;
    write_tail(*client_, options_.domains, records - tail_);
    tail_ = records;
  }

  // Calls restart() and prints the end of the log if it fails.
  RunResult restart_or_print_log() {
    try {
      return restart();
    } catch (const BenchError&) {
      const std::string log = daemon_.log();
      fmt::print("{}\n", log.substr(log.size() - std::min(log.size(), kLogTailBytes)));
      throw;
    }
  }

  RunResult restart() {
    (void)wait_until_idle(daemon_.wait_for_daemon(), kSettleMs, kIdleTimeoutMs);
    RunResult run;
    int pidfd = -1;
    const double initial_wait_ms =
        run_queue_wait_ms(daemon_.supervisor()) + self_run_queue_wait_ms();
    const auto kill_time = daemon_.kill_daemon(pidfd);
    append_request(client_->output(), MessageType::kRead, 0, {path_body("/local/domain/1/name")});
    client_->flush();
    std::optional<Reply> reply;
    while (!reply) {
      pollfd fds[] = {{client_->descriptor(), POLLIN, 0}, {pidfd, POLLIN, 0}};
      if (::poll(fds, 2, kReplyTimeoutMs) <= 0)
        throw BenchError("timed out waiting for a reply after SIGKILL");
      if (fds[1].revents != 0) {
        run.exit_ms = milliseconds(Clock::now() - kill_time);
        ::close(std::exchange(pidfd, -1));
      }
      if (fds[0].revents == 0) continue;
      client_->fill();
      reply = client_->next();
    }
    run.reply_ms = milliseconds(Clock::now() - kill_time);
    run.adjusted_ms = run.reply_ms + initial_wait_ms -
                      run_queue_wait_ms(daemon_.wait_for_daemon()) -
                      run_queue_wait_ms(daemon_.supervisor()) - self_run_queue_wait_ms();
    if (reply->body != "value-1") throw BenchError("unexpected reply after SIGKILL");
    if (!guests_.empty()) {
      RingConnection& guest = guests_[guests_.size() / 2];
      append_request(guest.output(), MessageType::kRead, 0, {path_body("memory/target")});
      if (guest.exchange().type != MessageType::kRead) throw BenchError("guest READ failed");
      run.guest_ms = milliseconds(Clock::now() - kill_time);
    }
    read_log(run, kill_time);
    return run;
  }

 private:
  // Extracts the start-up timings (see daemon/app/startup/start_times.cc) and the number of
  // replayed records from the log. Waits up to 1 s for the timings to follow the supervisor's
  // restart message.
  void read_log(RunResult& run, Clock::time_point kill_time) const {
    std::string log = daemon_.log();
    for (int i = 0; i < 100 && log.rfind("kept); restarting") > log.rfind("ms per step: "); ++i) {
      ::usleep(10'000);
      log = daemon_.log();
    }
    const std::string main_start = last_log_field(log, "from main() at ", " s");
    if (main_start != "?") {
      run.main_ms = 1000 * std::stod(main_start) - milliseconds(kill_time.time_since_epoch());
    }
    run.startup_timings = last_log_field(log, "ms per step: ", "\n");
    run.replayed_records = last_log_field(log, "(checkpoint ", " record");
    run.replayed_records = run.replayed_records.substr(run.replayed_records.rfind(' ') + 1);
  }

  const Options& options_;
  SupervisedDaemon daemon_;
  std::optional<vxs::fakexen::Machine> machine_;
  std::vector<RingConnection> guests_;  // Declared after machine_, which their destructors use.
  std::optional<Connection> client_;
  std::uint64_t tail_ = 0;
};

int measure(const Options& options) {
  Host host(options);
  host.checkpoint();
  double worst_median_ms = 0;
  for (const std::uint64_t tail : options.tails) {
    host.write_tail_to(tail);
    std::vector<double> reply_times_ms, adjusted_ms;
    for (unsigned i = 0; i < options.runs; ++i) {
      const RunResult run = host.restart_or_print_log();
      reply_times_ms.push_back(run.reply_ms);
      adjusted_ms.push_back(run.adjusted_ms);
      fmt::print(
          "{} domains, tail {} ({} replayed): first reply {:.1f} ms, guest reply {:.1f} ms; "
          "exit at {:.1f} ms, main() at {:.1f} ms; wall/CPU ms per step: {}\n",
          options.domains, tail, run.replayed_records, run.reply_ms, run.guest_ms, run.exit_ms,
          run.main_ms, run.startup_timings);
      (void)std::fflush(stdout);
    }
    std::sort(reply_times_ms.begin(), reply_times_ms.end());
    std::sort(adjusted_ms.begin(), adjusted_ms.end());
    const double median = adjusted_ms[adjusted_ms.size() / 2];
    worst_median_ms = std::max(worst_median_ms, median);
    fmt::print(
        "tail {}: median {:.1f} ms, best {:.1f}, worst {:.1f}; median excluding CPU wait {:.1f}\n",
        tail, reply_times_ms[reply_times_ms.size() / 2], reply_times_ms.front(),
        reply_times_ms.back(), median);
  }
  if (options.limit_ms <= 0 || worst_median_ms <= options.limit_ms) return 0;
  fmt::print("EXCEEDED: the limit is {:.1f} ms\n", options.limit_ms);
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  CLI::App app("Measure the time from SIGKILL to the first reply of the restarted vxenstored");
  Options options;
  bool no_guests = false;
  app.add_option("--domains", options.domains, "Introduce this many domains of 60 nodes each")
      ->check(CLI::Range(1U, 4000U));
  app.add_option("--tail", options.tails,
                 "Measure with these numbers of records after the checkpoint (in ascending order)");
  app.add_option("--runs", options.runs, "Measure this many restarts per tail length")
      ->check(CLI::Range(1, 10'000));
  app.add_option("--limit-ms", options.limit_ms,
                 "Exit with 1 if a median, excluding time spent waiting for a CPU, exceeds this");
  app.add_flag("--no-guests", no_guests, "Create only the nodes, without Xen or rings");
  app.add_option("--vxenstored", options.paths.vxenstored, "Use this vxenstored binary");
  app.add_option("--vxenstored-option", options.paths.extra_options,
                 "Pass an additional option to vxenstored");
  try {
    app.parse(argc, argv);
    options.guests = !no_guests;
    return measure(options);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    std::cerr << "restart: " << error.what() << "\n";
    return 2;
  }
}
