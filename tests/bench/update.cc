// Repeatedly live-updates a supervised daemon with many guests to the same binary. Measures the
// longest latency seen by a socket client and a guest that send requests continuously, and prints a
// breakdown of the time.
//
// Exit status: 0 on success, 1 if --limit-ms was exceeded, 2 on error.

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <exception>
#include <functional>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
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
constexpr std::chrono::milliseconds kProbeTimeBeforeUpdate{300};
constexpr std::chrono::milliseconds kProbeTimeAfterUpdate{700};
// Delay between a reply and the next request. A longer delay would leave the daemon idle; without a
// delay, the probes would occupy two CPUs.
constexpr std::chrono::microseconds kProbeInterval{200};
constexpr std::size_t kLogTailBytes = 6000;

struct Options {
  std::uint32_t domains = 1000;
  unsigned runs = 7;
  double limit_ms = 0;  // 0 means no limit.
  ServerPaths paths = default_server_paths();
};

double milliseconds(Clock::duration time) {
  return std::chrono::duration<double, std::milli>(time).count();
}

Reply round_trip(Connection& client, MessageType type, std::string_view body) {
  append_request(client.output(), type, 0, {body});
  client.flush();
  for (;;) {
    if (auto reply = client.next()) return *reply;
    pollfd poller{client.descriptor(), POLLIN, 0};
    if (::poll(&poller, 1, kReplyTimeoutMs) <= 0) throw BenchError("timed out waiting for a reply");
    client.fill();
  }
}

// Sends requests continuously from a background thread and records the maximum latency.
class LatencyProbe {
 public:
  explicit LatencyProbe(std::function<void()> send_request)
      : thread_([this, send_request = std::move(send_request)] { run(send_request); }) {}
  // Stops the thread and returns the maximum latency. Throws BenchError if a request failed.
  double finish() {
    stop_ = true;
    thread_.join();
    if (!error_.empty()) throw BenchError(error_);
    return milliseconds(max_latency_);
  }
  ~LatencyProbe() {
    stop_ = true;
    if (thread_.joinable()) thread_.join();
  }
  LatencyProbe(const LatencyProbe&) = delete;
  LatencyProbe& operator=(const LatencyProbe&) = delete;

 private:
  void run(const std::function<void()>& send_request) {
    try {
      while (!stop_) {
        const auto begin = Clock::now();
        send_request();
        max_latency_ = std::max(max_latency_, Clock::now() - begin);
        std::this_thread::sleep_for(kProbeInterval);
      }
    } catch (const BenchError& error) {
      error_ = error.what();
    }
  }
  std::atomic<bool> stop_ = false;
  Clock::duration max_latency_{};
  std::string error_;
  std::thread thread_;  // Declared last, because the thread uses the other members.
};

struct RunResult {
  double client_ms = 0;
  double guest_ms = 0;
  double cpu_wait_ms = 0;       // Time that the new daemon spent waiting for a CPU.
  std::string logged_pause_ms;  // Duration of the pause in service, according to the log.
  std::string stop_ms;          // The part of the pause that the old daemon took to stop.
  std::string startup_timings;  // Start-up timings of the new daemon.
};

class Host {
 public:
  explicit Host(const Options& options)
      : options_(options), daemon_(options.paths, true), toolstack_(daemon_.socket_path()) {
    machine_.emplace(daemon_.machine_directory());
    guests_ = create_guests(*machine_, toolstack_, options.domains);
    client_.emplace(daemon_.socket_path());
  }

  RunResult update_or_print_log() {
    try {
      return update();
    } catch (const BenchError&) {
      const std::string log = daemon_.log();
      fmt::print("{}\n", log.substr(log.size() - std::min(log.size(), kLogTailBytes)));
      throw;
    }
  }

 private:
  RunResult update() {
    const pid_t old_pid = daemon_.wait_for_daemon();
    (void)wait_until_idle(old_pid, kSettleMs, kIdleTimeoutMs);
    RunResult run;
    {
      LatencyProbe client([this] {
        if (round_trip(*client_, MessageType::kRead, path_body("/local/domain/1/name")).body !=
            "value-1") {
          throw BenchError("unexpected reply");
        }
      });
      LatencyProbe guest([this] {
        RingConnection& ring = guests_[guests_.size() / 2];
        append_request(ring.output(), MessageType::kRead, 0, {path_body("memory/target")});
        if (ring.exchange().type != MessageType::kRead) throw BenchError("guest READ failed");
      });
      std::this_thread::sleep_for(kProbeTimeBeforeUpdate);
      control({"-f", options_.paths.vxenstored});
      control({"-s"});
      std::this_thread::sleep_for(kProbeTimeAfterUpdate);
      run.client_ms = client.finish();
      run.guest_ms = guest.finish();
    }
    const pid_t new_pid = daemon_.wait_for_daemon();
    if (new_pid == old_pid) throw BenchError("the live update did not replace the daemon");
    run.cpu_wait_ms = run_queue_wait_ms(new_pid);
    const std::string log = daemon_.log();
    run.logged_pause_ms = last_log_field(log, "clients waited ", " ms");
    run.stop_ms = last_log_field(log, "live update: stopped in ", " ms");
    run.startup_timings = last_log_field(log, "ms per step: ", "\n");
    return run;
  }

  void control(const std::vector<std::string>& arguments) {
    std::string body = path_body("live-update");
    for (const std::string& argument : arguments) body += path_body(argument);
    const Reply reply = round_trip(toolstack_, MessageType::kControl, body);
    const std::string reply_text(reply.body.substr(0, reply.body.find('\0')));
    if (reply.type != MessageType::kControl || reply_text != "OK") throw BenchError(reply_text);
  }

  const Options& options_;
  SupervisedDaemon daemon_;
  Connection toolstack_;
  std::optional<vxs::fakexen::Machine> machine_;
  std::vector<RingConnection> guests_;  // Declared after machine_, which their destructors use.
  std::optional<Connection> client_;
};

void print(std::string_view label, std::vector<double> latencies) {
  std::sort(latencies.begin(), latencies.end());
  fmt::print("{}: median {:.1f} ms, best {:.1f}, worst {:.1f}\n", label,
             latencies[latencies.size() / 2], latencies.front(), latencies.back());
}

int measure(const Options& options) {
  Host host(options);
  std::vector<double> clients, guests, adjusted_ms;
  for (unsigned i = 0; i < options.runs; ++i) {
    const RunResult run = host.update_or_print_log();
    clients.push_back(run.client_ms);
    guests.push_back(run.guest_ms);
    adjusted_ms.push_back(std::max(run.client_ms, run.guest_ms) - run.cpu_wait_ms);
    fmt::print(
        "{} domains: max latency {:.1f} ms (socket), {:.1f} ms (guest); logged pause {} ms, "
        "old daemon stopped in {} ms; new daemon's wall/CPU ms per step: {}\n",
        options.domains, run.client_ms, run.guest_ms, run.logged_pause_ms, run.stop_ms,
        run.startup_timings);
    (void)std::fflush(stdout);
  }
  print("max socket latency", clients);
  print("max guest latency", guests);
  print("max of both, excluding CPU wait", adjusted_ms);
  std::sort(adjusted_ms.begin(), adjusted_ms.end());
  if (options.limit_ms <= 0 || adjusted_ms[adjusted_ms.size() / 2] <= options.limit_ms) return 0;
  fmt::print("EXCEEDED: the limit is {:.1f} ms\n", options.limit_ms);
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  CLI::App app("Measure the pause that clients see during a live update of vxenstored");
  Options options;
  app.add_option("--domains", options.domains, "Introduce this many domains of 60 nodes each")
      ->check(CLI::Range(2U, 4000U));
  app.add_option("--runs", options.runs, "Measure this many updates")->check(CLI::Range(1, 10'000));
  app.add_option("--limit-ms", options.limit_ms,
                 "Exit with 1 if the median, excluding time spent waiting for a CPU, exceeds this");
  app.add_option("--vxenstored", options.paths.vxenstored, "Use this vxenstored binary");
  app.add_option("--vxenstored-option", options.paths.extra_options,
                 "Pass an additional option to vxenstored");
  try {
    app.parse(argc, argv);
    return measure(options);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  } catch (const std::exception& error) {
    std::cerr << "update: " << error.what() << "\n";
    return 2;
  }
}
