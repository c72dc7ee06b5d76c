#include "tests/crash/preserved/soak.hh"

#include <algorithm>
#include <stdexcept>
#include <thread>

#include "tests/support/eventually.hh"
#include "tests/support/history/repository.hh"
#include "tests/support/processes.hh"
#include "tests/support/requests.hh"
#include "tests/support/store_dump.hh"

namespace vxs::test::preserved {
namespace {

using std::chrono::milliseconds;
using support::WireClient;
using support::write_or_throw;
using support::zstrings;

// Each full check samples a recently started daemon. Once its history writer has caught up and
// freed its buffers, it must use about the same resources as the first daemon.
constexpr milliseconds kHistorySettleTime{1500};
constexpr ResourceUsage kDaemonSlack{.descriptors = 4, .mappings = 16, .resident_kb = 12 << 10};
constexpr ResourceUsage kSupervisorSlack{.descriptors = 4, .mappings = 8, .resident_kb = 2 << 10};

std::string call_or_throw(WireClient& client, std::uint32_t type, const std::string& payload) {
  const auto reply = client.call(type, payload);
  if (reply.is_error()) {
    throw std::runtime_error(support::type_name(type) + " " + quote_bytes(payload) + ": " +
                             reply.error());
  }
  return reply.payload;
}

}  // namespace

Soak::Soak(const Options& options)
    : options_(options),
      machine_(options.guests == 0 ? nullptr : std::make_unique<support::FakeMachine>()),
      host_(options, machine_ ? machine_->dir() : ""),
      history_killer_(host_, options.seed),
      daemon_leaks_("the daemon", kDaemonSlack),
      history_leaks_("the history process", kDaemonSlack),
      supervisor_leaks_("the supervisor", kSupervisorSlack) {
  WireClient client(host_.socket_path());
  ClientPoolConfig config;
  config.clients = options.clients;
  config.guests = options.guests;
  config.preserve_connections = !options.kill_all;
  config.seed = options.seed;
  config.timeout = std::chrono::seconds(options.timeout_s);
  baseline_connections_ = status_number(client, "connections") - 1;
  // Guests need access to /soak, which holds the counters and their private subtrees.
  write_or_throw(client, "/soak", "");
  if (options.guests != 0) {
    (void)call_or_throw(client, support::kSetPerms, zstrings({"/soak", "b0"}));
  }
  for (std::size_t n = 0; n < options.clients + options.guests; ++n) {
    write_or_throw(client, client_root(n), "");
    write_or_throw(client, heartbeat_path(n), "0");
  }
  config.root_perms = call_or_throw(client, support::kGetPerms, zstrings({client_root(0)}));
  const std::string features = call_or_throw(client, support::kGetFeature, "");
  config.use_watch_depth =
      (parse_decimal(features.substr(0, features.find('\0'))) & 4) != 0;  // A19
  const bool must_listen = !options.kill_all;
  const Connect connect = socket_connector(host_.socket_path(), must_listen);
  const Client::DumpFunction dump = [this](const std::string& root) -> std::optional<StoreDump> {
    try {
      WireClient dump_client(host_.socket_path());
      return dump_store(dump_client, root);
    } catch (const support::WireError&) {
      return std::nullopt;
    }
  };
  pool_ = std::make_unique<ClientPool>(
      config, connect, dump, [this](std::size_t index) { return toolstack_->connect(index); });
  for (std::size_t n = 0; n < pool_->shared_state().pairs.size(); ++n) {
    for (const char half : {'a', 'b'}) write_or_throw(client, pair_path(n, half), "0");
  }
  // The clean-up of a dead domain also modifies nodes.
  pool_->shared_state().checks_generations = options.guests == 0;
  killer_ = std::make_unique<Killer>(options_, host_, *pool_, connect);
  if (!machine_) return;
  toolstack_ = std::make_unique<Toolstack>(
      ToolstackConfig{
          .first_index = options.clients, .guests = options.guests, .seed = options.seed},
      machine_->machine(), pool_->shared_state(), connect);
}

void Soak::run_once(milliseconds max_wait_time, std::vector<int> extra_fds) {
  if (toolstack_) {
    toolstack_->run_once(Clock::now());
    extra_fds.push_back(toolstack_->fd());
    max_wait_time = std::min(max_wait_time, toolstack_->max_wait());
  }
  pool_->run_once(max_wait_time, extra_fds);
}

void Soak::run() {
  const Time begin = Clock::now();
  std::uint64_t next_check = options_.check_interval;
  while (options_.kills == 0 || !killer_->is_done() || !killer_->is_serving()) {
    const Time now = Clock::now();
    duration_ = now - begin;
    if (options_.seconds != 0 && duration_ > std::chrono::seconds(options_.seconds) &&
        killer_->is_serving()) {
      break;
    }
    if (options_.kills == 0) {
      run_once(milliseconds(100), {});
      continue;
    }
    killer_->run_once(now);
    if (!options_.kill_all) history_killer_.run_once(now);
    if (pool_->shared_state().kills >= next_check && killer_->is_serving()) {
      run_full_check();
      next_check = pool_->shared_state().kills + options_.check_interval;
    } else if (options_.kill_all && pool_->shared_state().kills != checked_kills_ &&
               killer_->is_serving()) {
      check_store();
      resume_load();
    }
    run_once(killer_->max_wait(now), killer_->descriptors());
  }
  run_full_check();
  pool_->pauses().finish();
  pool_->guest_pauses().finish();
}

void Soak::run_full_check() {
  history_killer_.resume();
  check_store();
  wait_for_history_idle();
  check_history();
  sample_resources();
  ++full_checks_;
  resume_load();
}

void Soak::check_store() {
  quiesce();
  WireClient client(host_.socket_path());
  // Each start appends a record.
  const std::uint64_t seq = status_number(client, "seq"), kills = pool_->shared_state().kills;
  if (kills != checked_kills_ && seq <= checked_seq_) {
    throw Violation("sequence number " + std::to_string(seq) + " does not advance from " +
                    std::to_string(checked_seq_));
  }
  checked_seq_ = seq;
  checked_kills_ = kills;
  for (const auto& soak_client : pool_->clients()) {
    const StoreDump dump = dump_store(client, soak_client->tree().root());
    if (const auto error = soak_client->tree().compare(dump); !error.empty())
      throw Violation(soak_client->name() + ": " + error + '\n' + soak_client->transcript());
    soak_client->tree().adopt_generations(dump);
  }
  check_pairs(client);
  check_daemon_counts(client);
}

void Soak::resume_load() {
  pool_->set_quiescing(false);
  killer_->schedule_kill(Clock::now());
}

void Soak::quiesce() {
  pool_->set_quiescing(true);
  // A stalled client would miss that a kill closed its connection.
  const auto is_stalled = [](const auto& client) { return client->is_stalled(Clock::now()); };
  while (std::ranges::any_of(pool_->clients(), is_stalled)) run_once(milliseconds(10), {});
  run_once(milliseconds(0), {});  // Lets idle clients notice a closed connection.
  const Time begin = Clock::now();
  while (!is_quiesced()) {
    run_once(milliseconds(10), {});
    if (Clock::now() - begin > 2 * pool_->shared_state().timeout) {
      throw Violation(
          "timed out waiting for clients to quiesce: " +
          (pool_->is_quiesced() ? toolstack_->describe_busy() : pool_->describe_busy()));
    }
  }
}

bool Soak::is_quiesced() const {
  return pool_->is_quiesced() && (!toolstack_ || toolstack_->is_quiesced());
}

void Soak::check_pairs(WireClient& client) {
  for (std::size_t n = 0; n < pool_->shared_state().pairs.size(); ++n) {
    const std::string a = call_or_throw(client, support::kRead, zstrings({pair_path(n, 'a')}));
    const std::string b = call_or_throw(client, support::kRead, zstrings({pair_path(n, 'b')}));
    if (a != b) throw Violation("pair " + std::to_string(n) + " is torn: " + a + " and " + b);
    CounterPair& pair = pool_->shared_state().pairs[n];
    if (const auto error = pair.check_value(a, pair.acknowledged()); !error.empty()) {
      throw Violation("pair " + std::to_string(n) + ": " + error);
    }
    pair.resync(std::stoull(a));
  }
}

// Checks that the daemon has not leaked any connections, watches or transactions.
void Soak::check_daemon_counts(WireClient& client) {
  const auto timeout = std::chrono::ceil<milliseconds>(pool_->shared_state().timeout);
  const auto expect = [&](const char* key, std::uint64_t expected) {
    std::uint64_t actual = 0;
    const auto matches = [&] { return (actual = status_number(client, key)) == expected; };
    if (support::eventually(matches, timeout)) return;
    throw Violation("the daemon has " + std::to_string(actual) + ' ' + key + "; expected " +
                    std::to_string(expected));
  };
  expect("connections", baseline_connections_ + pool_->connected_socket_count() +
                            pool_->connected_guest_count() + (killer_->connected() ? 1 : 0) +
                            (toolstack_ ? 1 : 0) + 1);
  expect("watches", pool_->watches() + (toolstack_ ? Toolstack::kWatches : 0));
  expect("open-transactions", 0);
}

void Soak::wait_for_history_idle() {
  const auto timeout = std::chrono::ceil<milliseconds>(2 * pool_->shared_state().timeout);
  const auto has_caught_up = [this] {
    WireClient client(host_.socket_path());
    return status_number(client, "history-lag-records") == 0;
  };
  if (!support::eventually(has_caught_up, timeout, milliseconds(50))) {
    throw Violation("timed out waiting for the history to catch up");
  }
  // Delay: a second without records makes the history process release its memory.
  std::this_thread::sleep_for(kHistorySettleTime);
  // On a busy machine the process may still be compacting packs, or may have closed them but not
  // yet freed its memory.
  const auto is_idle = [this] {
    const pid_t pid = host_.history_process().pid();
    return count_open_files(pid, "/history.git/objects/") == 0 &&
           support::process_state(pid) == 'S';
  };
  if (!support::eventually(is_idle, timeout, milliseconds(50))) {
    throw Violation("timed out waiting for the history process to become idle");
  }
}

void Soak::check_history() {
  WireClient client(host_.socket_path());
  // Guests make the long runs exceed the size limit, so that old commits expire.
  if (options_.guests == 0) host_.check_repository();
  // A guest over its history quota has its values omitted, which the history also records.
  if (host_.count_in_output("exceeded its history quota") != 0) return;
  const std::string error = compare_with_history(host_.history_dir(), dump_store(client),
                                                 options_.guests == 0 ? pair_path(0, 'a') : "");
  if (!error.empty()) throw Violation(error);
}

void Soak::sample_resources() {
  const std::size_t clients =
      pool_->connected_socket_count() + (killer_->connected() ? 1 : 0) + (toolstack_ ? 1 : 0);
  const auto add = [](LeakDetector& detector, pid_t pid, std::size_t connections) {
    const auto usage = read_resource_usage(pid);
    if (!usage)
      throw std::runtime_error("cannot read the resource usage of pid " + std::to_string(pid));
    if (const auto error = detector.add(*usage, connections); !error.empty()) {
      throw Violation(error);
    }
  };
  add(daemon_leaks_, host_.daemon().pid(), clients);
  add(history_leaks_, host_.history_process().pid(), 0);
  add(supervisor_leaks_, host_.supervisor(), clients);
}

std::string Soak::summary() const {
  const auto& pauses = pool_->pauses();
  std::string text =
      std::to_string(pool_->shared_state().kills) + " kills (" +
      std::to_string(killer_->kills_in_recovery()) + " during recovery, " +
      std::to_string(killer_->kills_in_shutdown()) + " during shutdown) in " +
      std::to_string(std::chrono::duration_cast<std::chrono::seconds>(duration_).count()) + " s, " +
      std::to_string(options_.clients) + " clients and " + std::to_string(options_.guests) +
      " guests, " + std::to_string(full_checks_) + " full checks\n" + pool_->format_statistics() +
      "\nlongest wait for a reply per kill: " + format_distribution(pauses.max_waits()) +
      (toolstack_ ? "; guests: " + format_distribution(pool_->guest_pauses().max_waits()) : "") +
      "\ntime from kill to recovery: " + format_distribution(pauses.recovery_times()) + '\n' +
      daemon_leaks_.summary() + '\n' + history_leaks_.summary() + '\n' + history_killer_.summary() +
      ", " + std::to_string(host_.count_in_output("as a single gap commit")) + " gaps";
  if (toolstack_) text += '\n' + toolstack_->format_statistics();
  text += '\n' + supervisor_leaks_.summary();
  return text;
}

}  // namespace vxs::test::preserved
