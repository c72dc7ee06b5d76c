// A C interface to Machine, for tests/support/ring_client.py. The functions have the names of its
// methods, and return a negative errno value on failure.
#include <array>
#include <cstring>

#include "tests/fakexen/machine.hh"

using vxs::fakexen::Machine;

namespace {

int status_of(const vxs::fakexen::Result<void>& result) { return result ? 0 : -result.error(); }

}  // namespace

#pragma GCC visibility push(default)
extern "C" {

Machine* machine_open(const char* directory) { return new Machine(directory); }
void machine_close(Machine* machine) { delete machine; }

// Returns the store port. The handle starts with the domid, as in guest_relay.cc.
int machine_create_domain(Machine* machine, uint32_t domid) {
  vxs::fakexen::Uuid handle{};
  std::memcpy(handle.data(), &domid, sizeof domid);
  const auto domain = machine->create_domain(domid, handle);
  return domain ? static_cast<int>(domain->store_port) : -domain.error();
}

int machine_destroy(Machine* machine, uint32_t domid) {
  return status_of(machine->destroy(std::array{domid}));
}

int machine_shutdown(Machine* machine, uint32_t domid, uint32_t reason) {
  return status_of(machine->shutdown(domid, reason));
}

int machine_set_granted(Machine* machine, uint32_t domid, int granted) {
  return status_of(machine->set_granted(domid, granted != 0));
}

int machine_close_port(Machine* machine, uint32_t domid, uint32_t port) {
  return status_of(machine->close_port(domid, port));
}

int machine_send(Machine* machine, uint32_t domid, uint32_t port) {
  return status_of(machine->send(domid, port));
}

// Returns whether an event has arrived. May return before the timeout without one.
int machine_wait(Machine* machine, uint32_t domid, uint32_t port, uint32_t milliseconds) {
  const uint32_t seen = machine->doorbell(domid);
  if (machine->consume_event(domid, port)) return 1;
  return machine->wait(domid, seen, std::chrono::milliseconds(milliseconds)) != seen ? 1 : 0;
}

// Returns null on failure.
void* machine_map_page(Machine* machine, uint32_t domid) {
  return machine->map_page(domid, false).value_or(nullptr);
}

void machine_unmap_page(Machine* machine, void* page) { machine->unmap_page(page, std::nullopt); }
}
#pragma GCC visibility pop
