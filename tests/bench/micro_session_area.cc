// Measures the per-request overhead of preserved connections. A 64-byte request and reply travel
// over a socket pair, either through plain buffers or through a session area slot.
#include <benchmark/benchmark.h>
#include <sys/socket.h>

#include <cstdlib>
#include <memory>
#include <string>

#include "daemon/session/session_area.hh"
#include "store/base/descriptor.hh"

namespace {

using namespace vxs::daemon;

constexpr std::size_t kMessageSize = 64;

struct SocketPair {
  SocketPair() {
    int fds[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) != 0) std::abort();
    server.reset(fds[0]);
    client.reset(fds[1]);
  }
  void send_request() const {
    check(::send(client.get(), request.data(), kMessageSize, MSG_NOSIGNAL));
  }
  void receive_reply() {
    char buffer[8192];
    check(::recv(client.get(), buffer, sizeof buffer, 0));
  }
  static void check(ssize_t count) {
    if (count != kMessageSize) std::abort();
  }
  vxs::Descriptor server;
  vxs::Descriptor client;
  const std::string request = std::string(kMessageSize, 'x');
};

void plain_connection(benchmark::State& state) {
  SocketPair sockets;
  std::string buffer(8192, '\0');
  std::string output;
  for (auto _ : state) {
    sockets.send_request();
    const ssize_t count = ::recv(sockets.server.get(), buffer.data(), buffer.size(), 0);
    output.append(buffer.data(), static_cast<std::size_t>(count));
    SocketPair::check(::send(sockets.server.get(), output.data(), output.size(), MSG_NOSIGNAL));
    output.clear();
    sockets.receive_reply();
  }
}
BENCHMARK(plain_connection);

std::unique_ptr<SessionArea> make_area() {
  auto area = SessionArea::create({.slots = 1024});
  if (!area) std::abort();
  return std::move(*area);
}

SessionSlot& open(SessionArea& area, vxs::ConnectionId id) {
  const auto slot = area.open_slot({.connection = id, .peer = {}});
  if (!slot) std::abort();
  return **slot;
}

void preserved_connection(benchmark::State& state) {
  SocketPair sockets;
  const auto area = make_area();
  SessionSlot& slot = open(*area, 1);
  SessionSlot::Progress progress;
  for (auto _ : state) {
    sockets.send_request();
    if (!slot.receive(sockets.server.get()).has_value()) std::abort();
    area->begin_request(slot, progress.handled + 1);
    if (!slot.output().append(slot.input(progress.in_begin))) std::abort();
    area->end_request();
    progress = {.in_begin = slot.in_end(),
                .handled = progress.handled + 1,
                .out_begin = slot.sent(),
                .out_end = slot.output().end()};
    slot.publish(progress);
    if (slot.send(sockets.server.get()) != kMessageSize) std::abort();
    sockets.receive_reply();
  }
}
BENCHMARK(preserved_connection);

/// Measures only the slot operations, without system calls.
void publish_reply(benchmark::State& state) {
  const auto area = make_area();
  SessionSlot& slot = open(*area, 1);
  const std::string reply(kMessageSize, 'x');
  SessionSlot::Progress progress;
  for (auto _ : state) {
    area->begin_request(slot, progress.handled + 1);
    if (!slot.output().append(reply)) std::abort();
    area->end_request();
    progress.handled += 1;
    progress.out_begin = slot.sent();
    progress.out_end = slot.output().end();
    slot.publish(progress);
    slot.discard_sendable();
  }
}
BENCHMARK(publish_reply);

void open_and_close(benchmark::State& state) {
  const auto area = make_area();
  for (auto _ : state) area->close_slot(open(*area, 1));
}
BENCHMARK(open_and_close);

/// Measures how long a restarted daemon takes to adopt the slots of range(0) idle connections.
void adopt(benchmark::State& state) {
  auto area = make_area();
  for (std::int64_t id = 1; id <= state.range(0); ++id) {
    if (!open(*area, static_cast<vxs::ConnectionId>(id)).output().append("x")) std::abort();
  }
  const vxs::Descriptor fd(::dup(area->fd()));
  area.reset();
  for (auto _ : state) {
    auto adopted = SessionArea::adopt(vxs::Descriptor(::dup(fd.get())));
    if (!adopted || (*adopted)->open_count() != state.range(0)) std::abort();
  }
}
BENCHMARK(adopt)->Arg(1000)->Unit(benchmark::kMicrosecond);

}  // namespace
