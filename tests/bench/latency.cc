#include "tests/bench/latency.hh"

#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <chrono>
#include <cstdlib>
#include <thread>

#include "store/base/descriptor.hh"
#include "tests/bench/server.hh"
#include "tests/bench/workloads.hh"

namespace vxs::bench {

namespace {

int serve_echoes(const std::string& path) {
  const Descriptor listener(::socket(AF_UNIX, SOCK_STREAM, 0));
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  if (::bind(listener.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      ::listen(listener.get(), 1) != 0) {
    return 1;
  }
  for (std::array<char, 4096> buffer{};;) {
    const Descriptor client(::accept(listener.get(), nullptr, nullptr));
    if (client.get() < 0) return 1;
    for (ssize_t size = 0; (size = ::recv(client.get(), buffer.data(), buffer.size(), 0)) > 0;) {
      ::send(client.get(), buffer.data(), static_cast<std::size_t>(size), MSG_NOSIGNAL);
    }
  }
}

void time_each(unsigned count, std::vector<double>& times_us, const std::function<void()>& action) {
  for (; count > 0; --count) {
    const auto start = std::chrono::steady_clock::now();
    action();
    const std::chrono::duration<double, std::micro> time = std::chrono::steady_clock::now() - start;
    times_us.push_back(time.count());
  }
}

}  // namespace

void measure_latencies(const std::string& socket_path, unsigned count, Latencies& latencies) {
  Client client(socket_path);
  const std::string directory = create_backend(client, 0);
  const Frame read = read_request(directory + "/r1");
  const auto write = [&](const char* name) {
    return write_request(directory + name, fresh_value());
  };
  time_each(count, latencies["read"], [&] { client.call(read); });
  time_each(count, latencies["write"], [&] { client.call(write("/w1")); });
  time_each(count / 5, latencies["transaction"], [&] {
    // The echo server's reply is empty, and counts as 0.
    const std::string reply = client.call(request(support::kTransactionStart, {""}));
    const auto id = static_cast<std::uint32_t>(std::strtoul(reply.c_str(), nullptr, 10));
    for (const char* name : {"/r1", "/r2", "/r3"}) client.call(read_request(directory + name), id);
    for (const char* name : {"/w1", "/w2", "/w3"}) client.call(write(name), id);
    client.call(request(support::kTransactionEnd, {"T"}), id);
  });
}

void measure_connections(const std::string& socket_path, unsigned count, Latencies& latencies) {
  const Frame read = read_request("/tool");
  for (; count > 0; --count) {
    time_each(1, latencies["connect"], [&] { Client(socket_path).call(read); });
    // Delay: the gap is part of the workload, because it lets the CPUs become idle.
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
}

EchoServer::EchoServer() : process_([this] { return serve_echoes(socket_path_); }) {
  (void)connect_when_ready(process_, socket_path_, "/dev/null");
}

}  // namespace vxs::bench
