// Measures the cost of a request through the event loop, dispatcher and sockets. Client and server
// share one thread, so there are no cross-process wake-ups. The results include the client's two
// system calls.
#include <benchmark/benchmark.h>
#include <sys/socket.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/loop/event_loop.hh"
#include "daemon/session/session_area.hh"
#include "daemon/transport/socket_server.hh"
#include "tests/support/daemon/fake_journal.hh"

namespace {

using namespace vxs;

constexpr std::uint32_t kRead = 2;
constexpr std::uint32_t kWrite = 11;

[[noreturn]] void fail(const char* context) {
  std::perror(context);
  std::exit(1);
}

class FakeClock final : public daemon::Clock {
 public:
  std::int64_t wall_us() override { return ++now_us_; }
  std::int64_t monotonic_us() override { return ++now_us_; }

 private:
  std::int64_t now_us_ = 1'000'000;
};

/// The components of the daemon's main thread, with the given number of connected clients.
class Host {
 public:
  explicit Host(std::size_t clients)
      : head_(stats_, perms_, store::Tree(stats_, dom0_perms(), dom0_perms(), dom0_perms()), 0),
        domains_(0, {}),
        server_({}, journal_, clock_, head_, domains_, observer_) {
    sockets_ = std::make_unique<daemon::SocketServer>(loop_, server_, listener_.get(), *sessions_);
    for (std::size_t i = 0; i < clients; ++i) {
      int fds[2];
      if (::socketpair(AF_UNIX, SOCK_STREAM, 0, fds) != 0) fail("socketpair");
      clients_.emplace_back(fds[0]);
      sockets_->on_accepted(i + 1, Descriptor(fds[1]));
    }
  }

  /// Runs one event loop iteration, like Daemon::run_iteration().
  void run_iteration() {
    loop_.run_once(true);
    sockets_->serve_backlog();
    server_.end_iteration();
    sockets_->flush();
    server_.apply_throttling();
  }

  /// Sends one request from each client and serves them all in one iteration.
  void round_trip(const std::string& request) {
    char buffer[4200];
    for (const auto& client : clients_) {
      if (::send(client.get(), request.data(), request.size(), 0) < 0) fail("send");
    }
    run_iteration();
    for (const auto& client : clients_) {
      if (::recv(client.get(), buffer, sizeof buffer, MSG_DONTWAIT) <= 0) fail("recv");
    }
  }

 private:
  static std::unique_ptr<daemon::Sessions> open_sessions() {
    auto area = daemon::SessionArea::create({.slots = 64});
    if (!area) fail("session area");
    return daemon::Sessions::from_area(std::move(*area));
  }
  store::PermRef dom0_perms() {
    return perms_.intern(std::vector<protocol::PermEntry>{{.domid = 0}});
  }

  store::PermTable perms_;
  store::TreeStats stats_;
  test::FakeJournal journal_{test::FakeJournal::Mode::kImmediate};
  FakeClock clock_;
  daemon::NullObserver observer_;
  transactions::Head head_;
  daemon::Domains domains_;
  daemon::EventLoop loop_;
  daemon::Server server_;
  /// Placeholder for the listening socket; no client connects to it.
  Descriptor listener_{::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0)};
  std::unique_ptr<daemon::Sessions> sessions_ = open_sessions();
  std::unique_ptr<daemon::SocketServer> sockets_;
  std::vector<Descriptor> clients_;
};

std::string request(std::uint32_t type, std::string_view payload) {
  const auto header =
      protocol::encode_header({.type = type, .len = static_cast<std::uint32_t>(payload.size())});
  return std::string(header.data(), header.size()) + std::string(payload);
}

void run(benchmark::State& state, std::uint32_t type) {
  using namespace std::string_view_literals;
  const auto clients = static_cast<std::size_t>(state.range(0));
  Host host(clients);
  host.round_trip(request(kWrite, "/a\0value"sv));
  const std::string message = request(type, type == kRead ? "/a\0"sv : "/a\0value"sv);
  for (auto _ : state) host.round_trip(message);
  state.SetItemsProcessed(state.iterations() * state.range(0));
}

BENCHMARK_CAPTURE(run, read, kRead)->Arg(1)->Arg(8)->Arg(16)->Arg(30);
BENCHMARK_CAPTURE(run, write, kWrite)->Arg(1)->Arg(8)->Arg(16)->Arg(30);

}  // namespace
