#include "tests/crash/preserved/simulation.hh"

#include <stdexcept>

namespace vxs::test::preserved {

using std::chrono::milliseconds;

namespace {

constexpr Time kStartTime = Time{} + std::chrono::hours(1);
constexpr auto kStep = std::chrono::microseconds(500);

}  // namespace

Simulation::Simulation(Fault fault, std::uint64_t period, bool preserve_connections,
                       std::uint64_t seed, std::size_t guests)
    : server_(fault, period), preserve_connections_(preserve_connections) {
  Clock::set_simulated(kStartTime);
  ClientPoolConfig config;
  config.clients = guests == 0 ? 8 : 4;
  config.guests = guests;
  config.preserve_connections = preserve_connections;
  config.seed = seed;
  // Guests need a longer timeout, because a ring transfers only a little data per step.
  config.timeout = milliseconds(guests == 0 ? 1500 : 3000);
  config.root_perms = std::string("b0\0", 3);
  create_nodes(config.clients + guests);
  server_.enable_fault();
  const Connect connect = [this] { return server_.connect(); };
  pool_ = std::make_unique<ClientPool>(
      config, connect,
      [this](const std::string& root) { return std::optional(server_.dump(root)); },
      [this](std::size_t index) { return toolstack_->connect(index); });
  if (guests == 0) return;
  server_.serve_guests(machine_.machine());
  toolstack_ = std::make_unique<Toolstack>(
      ToolstackConfig{.first_index = config.clients, .guests = guests, .seed = seed},
      machine_.machine(), pool_->shared_state(), connect);
}

Simulation::~Simulation() { Clock::set_simulated(std::nullopt); }

// Creates the same initial nodes as the real soak test.
void Simulation::create_nodes(std::size_t clients) {
  const auto link = server_.connect();
  RequestTracker tracker(true, [](const support::Event&) {}, {});
  const auto write = [&tracker](const std::string& path, const std::string& value) {
    tracker.queue_request(support::kWrite, support::zstrings({path}) + value, 0,
                          [](const support::Frame&) { return std::string(); });
  };
  for (std::size_t n = 0; n < clients; ++n) {
    write(client_root(n), "");
    write(heartbeat_path(n), "0");
    for (const char half : {'a', 'b'}) write(pair_path(n, half), "0");
  }
  const auto bytes = tracker.sendable_bytes(Time{});
  if (link->send(bytes) != static_cast<long>(bytes.size())) throw std::runtime_error("send");
  server_.serve();
}

std::string Simulation::run(milliseconds duration) {
  try {
    const Time begin = Clock::now();
    Time last_kill = begin;
    while (Clock::now() - begin < duration) {
      run_once();
      if (Clock::now() - last_kill < milliseconds(25) || pool_->has_overdue_operation()) continue;
      last_kill = Clock::now();
      pool_->on_killed(last_kill);
      server_.kill(!preserve_connections_);
      pool_->on_recovered(Clock::now());
    }
    run_full_check();
  } catch (const Violation& violation) {
    return violation.what();
  }
  return "";
}

void Simulation::run_once() {
  Clock::set_simulated(Clock::now() + kStep);
  server_.serve();
  if (toolstack_) toolstack_->run_once(Clock::now());
  pool_->run_once(milliseconds(0));
}

void Simulation::run_full_check() {
  pool_->set_quiescing(true);
  const Time begin = Clock::now();
  while (!pool_->is_quiesced() || (toolstack_ && !toolstack_->is_quiesced())) {
    run_once();
    if (Clock::now() - begin > milliseconds(5000)) {
      throw Violation(
          "timed out waiting for clients to quiesce: " +
          (pool_->is_quiesced() ? toolstack_->describe_busy() : pool_->describe_busy()));
    }
  }
  for (const auto& client : pool_->clients()) {
    const auto error = client->tree().compare(server_.dump(client->tree().root()));
    if (!error.empty()) throw Violation(error);
  }
  for (std::size_t n = 0; n < pool_->shared_state().pairs.size(); ++n) {
    const auto a = server_.dump(pair_path(n, 'a')), b = server_.dump(pair_path(n, 'b'));
    const CounterPair& pair = pool_->shared_state().pairs[n];
    const auto value = a.begin()->second.value;
    if (value != b.begin()->second.value) throw Violation("the two counters of a pair differ");
    if (const auto error = pair.check_value(value, pair.acknowledged()); !error.empty()) {
      throw Violation(error);
    }
  }
}

}  // namespace vxs::test::preserved
