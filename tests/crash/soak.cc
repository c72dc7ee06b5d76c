#include "tests/crash/soak.hh"

#include <algorithm>
#include <cstdio>
#include <stdexcept>
#include <thread>

#include "tests/support/eventually.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/requests.hh"

namespace vxs::test {
namespace {

using support::WireClient;
using support::write_or_throw;
using support::zstrings;
using Clock = std::chrono::steady_clock;

support::VxenstoredOptions daemon_options(const SoakOptions& options) {
  support::VxenstoredOptions daemon;
  daemon.args = {"--durability", options.durability};
  daemon.parent_dir = options.journal;
  return daemon;
}

// Waits until the history has caught up. Returns the time taken in milliseconds.
double wait_for_history_sync(WireClient& client) {
  const auto begin = Clock::now();
  if (!support::eventually(
          [&] { return status_number(client, "history-seq") >= status_number(client, "seq"); })) {
    throw std::runtime_error("the history is stuck at #" + status_value(client, "history-seq") +
                             " of #" + status_value(client, "seq") + " (" +
                             status_value(client, "history-state") + ")");
  }
  return std::chrono::duration<double, std::milli>(Clock::now() - begin).count();
}

}  // namespace

Soak::Soak(const SoakOptions& options)
    : options_(options),
      random_(options.seed),
      shared_(static_cast<std::size_t>(options.clients)),
      daemon_(daemon_options(options)) {
  for (std::size_t i = 0; i < shared_.counters_seen.size(); ++i) {
    clients_.push_back(
        std::make_unique<LoadClient>(i, random_(), options_.durability == "memory", shared_));
  }
}

void Soak::run() {
  set_up();
  for (int kill = 1; kill <= options_.kills; ++kill) {
    load_and_kill();
    restart();
    verify();
    if (kill % options_.check_every == 0 || kill == options_.kills) check_repository();
  }
}

void Soak::set_up() {
  WireClient client(daemon_.socket_path());
  write_or_throw(client, "/soak/shared", "0");
  for (const auto& load_client : clients_) write_or_throw(client, load_client->root(), "");
  (void)wait_for_history_sync(client);
}

void Soak::record_head() {
  if (const auto head = main_head(daemon_.history_dir()); !head.empty()) heads_.insert(head);
}

void Soak::load_and_kill() {
  shared_.killing = false;
  std::vector<std::thread> threads;
  for (const auto& client : clients_) {
    threads.emplace_back([&client, this] { client->run(daemon_.socket_path()); });
  }
  std::this_thread::sleep_for(std::chrono::microseconds(
      1000 + random_below(static_cast<std::uint64_t>(options_.max_uptime_ms) * 1000)));
  if (random_below(4) == 0) record_head();
  shared_.killing = true;
  if (random_below(10) == 0) {
    // Kill the daemon during a clean shutdown.
    ++kills_in_shutdown_;
    (void)daemon_.terminate(std::chrono::milliseconds(random_below(60)));
  } else {
    daemon_.kill9();
  }
  for (auto& thread : threads) thread.join();
  for (const auto& client : clients_) {
    if (!client->failure().empty())
      throw std::runtime_error(client->root() + ": " + client->failure());
  }
  record_head();
}

void Soak::restart() {
  const auto saved_timeout = daemon_.options().start_timeout;
  while (random_below(6) == 0) {
    // Kill the daemon during recovery by using a very short start timeout.
    daemon_.options().start_timeout = std::chrono::milliseconds(random_below(40));
    try {
      daemon_.restart();
    } catch (const std::runtime_error&) {
      ++kills_in_recovery_;
    }
    daemon_.kill9();
  }
  daemon_.options().start_timeout = saved_timeout;
  const auto begin = Clock::now();
  daemon_.restart();
  restarts_ms_.push_back(Milliseconds(Clock::now() - begin).count());
}

void Soak::verify() {
  WireClient client(daemon_.socket_path());
  const auto seq = status_number(client, "seq");
  // With --durability memory, sequence numbers may be reused if the previous run persisted nothing.
  if (options_.durability == "memory" ? seq < last_seq_ : seq <= last_seq_) {
    throw std::runtime_error("sequence number " + std::to_string(seq) + " does not advance from " +
                             std::to_string(last_seq_));
  }
  last_seq_ = seq;
  for (const auto& load_client : clients_) {
    if (const auto text = load_client->verify(dump_store(client, load_client->root()));
        !text.empty()) {
      throw std::runtime_error(load_client->root() + ": " + text);
    }
    verified_changes_ += load_client->reset_acknowledged_count();
  }
  const auto value = std::stoull(client.call(support::kRead, zstrings({"/soak/shared"})).payload);
  const auto min_value = options_.durability == "memory" ? 0 : shared_.increments.load();
  const auto max_value = shared_.increments + shared_.increments_in_flight;
  if (value < min_value || value > max_value) {
    throw std::runtime_error("/soak/shared is " + std::to_string(value) + " after " +
                             std::to_string(min_value) + " acknowledged increments and " +
                             std::to_string(shared_.increments_in_flight) + " in flight");
  }
  shared_.increments = value;
  shared_.increments_in_flight = 0;
}

void Soak::check_repository() {
  ++checks_;
  WireClient client(daemon_.socket_path());
  slowest_catch_up_ms_ = std::max(slowest_catch_up_ms_, wait_for_history_sync(client));
  record_head();
  const auto& repository = daemon_.history_dir();
  if (const auto text = fsck(repository); !text.empty()) throw std::runtime_error(text);
  const auto commits = history_commits(repository);
  for (const auto& head : heads_) {
    if (!commits.contains(head)) {
      throw std::runtime_error("commit " + head +
                               " was the head of main but is no longer reachable");
    }
  }
  const auto dump = dump_store(client);
  const auto text = compare_with_history(repository, dump, "/soak/shared");
  if (!text.empty()) throw std::runtime_error(text);
}

std::string Soak::statistics() const {
  auto sorted = restarts_ms_;
  std::sort(sorted.begin(), sorted.end());
  char line[512];
  (void)std::snprintf(
      line, sizeof line,
      "%zu kills (%d during shutdown) plus %d during recovery, "
      "%llu acknowledged changes verified, %llu conflicts, "
      "%d repository checks covering %zu heads, restart time median %.0f ms, max %.0f ms, "
      "history caught up within %.0f ms",
      sorted.size(), kills_in_shutdown_, kills_in_recovery_,
      static_cast<unsigned long long>(verified_changes_),
      static_cast<unsigned long long>(shared_.conflicts.load()), checks_, heads_.size(),
      sorted.empty() ? 0 : sorted[sorted.size() / 2], sorted.empty() ? 0 : sorted.back(),
      slowest_catch_up_ms_);
  return line;
}

}  // namespace vxs::test
