// usage: guest-relay MACHINE_DIRECTORY DOMID [hold|crash|poweroff]
//
// A guest for the Python tests. It creates the domain and prints its store port. It then relays
// each request from the socket on standard input to the ring, and returns the reply and the watch
// events that precede it. It destroys the domain when the socket is closed.
//
// With `hold`, it only maps a page of an existing domain until its input ends. With `crash` or
// `poweroff`, it only shuts such a domain down.
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <iostream>
#include <string>

#include "tests/support/fake_guest.hh"

namespace {

constexpr std::uint32_t kCrash = 3;  // SHUTDOWN_crash

bool receive(void* data, std::size_t size) {
  return size == 0 || ::recv(STDIN_FILENO, data, size, MSG_WAITALL) == static_cast<ssize_t>(size);
}

void relay(vxs::support::FakeGuest& guest) {
  struct {
    std::uint32_t type, request, transaction, size;
  } header{};
  while (receive(&header, sizeof header)) {
    std::string payload(header.size, '\0');
    if (!receive(payload.data(), payload.size())) return;
    const auto reply = guest.call(header.type, payload, header.transaction);
    std::string bytes;
    for (const auto& [path, token] : guest.take_events())
      vxs::support::encode(vxs::support::kWatchEvent, 0, 0, vxs::support::zstrings({path, token}),
                           bytes);
    vxs::support::encode(reply.type, header.request, header.transaction, reply.payload, bytes);
    if (::send(STDIN_FILENO, bytes.data(), bytes.size(), 0) < 0) return;
  }
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3 && argc != 4) return 2;
  std::signal(SIGPIPE, SIG_IGN);  // the daemon may be killed at any time
  vxs::fakexen::Machine machine(argv[1]);
  const auto domid = static_cast<std::uint32_t>(std::stoul(argv[2]));
  if (argc == 4 && std::string(argv[3]) == "crash") return machine.shutdown(domid, kCrash) ? 0 : 1;
  if (argc == 4 && std::string(argv[3]) == "poweroff") return machine.shutdown(domid, 0) ? 0 : 1;
  if (argc == 4) {
    void* const page = machine.map_page(domid, true).value();
    std::cout << "mapped\n" << std::flush;
    std::cin.get();
    machine.unmap_page(page, domid);
    return 0;
  }
  vxs::fakexen::Uuid handle{};
  std::memcpy(handle.data(), &domid, sizeof domid);
  std::cout << machine.create_domain(domid, handle).value().store_port << '\n' << std::flush;
  vxs::support::FakeGuest guest(machine, domid);
  relay(guest);
  return machine.destroy(std::array{domid}) ? 0 : 1;
}
