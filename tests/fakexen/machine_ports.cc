// The event channels of the fake machine. Binding, masking and closing follow Xen; reading events
// follows Linux's evtchn device.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "tests/fakexen/machine.hh"
#include "tests/fakexen/machine_lock.hh"

namespace vxs::fakexen {

std::span<PortState> Machine::ports(DomainState& domain) {
  if (&domain == state_->domains.data()) return state_->dom0_ports;
  return state_->guest_ports[static_cast<size_t>(&domain - state_->domains.data())];
}

// Returns nullptr if `port` is out of range. Port 0 is never valid.
PortState* Machine::find_port(DomainState& domain, Port port) {
  const auto domain_ports = ports(domain);
  return port == 0 || port >= domain_ports.size() ? nullptr : &domain_ports[port];
}

Result<Port> Machine::find_free_port(DomainState& domain) {
  const auto domain_ports = ports(domain);
  const bool is_dom0 = &domain == state_->domains.data();
  const auto free_slot =
      std::find_if(domain_ports.begin() + (is_dom0 ? state_->first_free_port : 1),
                   domain_ports.end(), [](const PortState& port) { return port.kind == kClosed; });
  if (free_slot == domain_ports.end()) return tl::unexpected(ENOSPC);
  const auto port = static_cast<Port>(free_slot - domain_ports.begin());
  if (is_dom0) {
    state_->first_free_port = port;
    state_->dom0_ports_used = std::max(state_->dom0_ports_used, port + 1);
  }
  return port;
}

// Raises an event on a port. A port that is bound through the device is masked when its event is
// queued, and a further event stays pending until the port is unmasked. A port that belongs to the
// kernel is only marked pending, and the domain's doorbell is rung.
Machine::Delivery Machine::signal(DomainState& domain, Port port) {
  PortState* state = find_port(domain, port);
  if (state == nullptr || state->kind == kClosed) return {};
  if (state->handle == 0) {
    state->pending = 1;
    return ring_doorbell(domain);
  }
  if (state->masked != 0) {
    state->pending = 1;
    return {};
  }
  state->masked = 1;
  return {state->handle, state_->handles[state->handle - 1].serial, port, nullptr};
}

Machine::Delivery Machine::signal_virq(uint32_t virq) {
  const Port port = state_->virq_ports[virq];
  DomainState* domain = find(state_->virq_domids[virq]);
  return port == 0 || domain == nullptr ? Delivery{} : signal(*domain, port);
}

void Machine::raise_virq(uint32_t virq) {
  Delivery delivery;
  {
    const Lock lock(*state_);
    delivery = signal_virq(virq);
  }
  deliver(delivery);
}

bool Machine::is_virq_pending(uint32_t virq) {
  const Lock lock(*state_);
  DomainState* domain = find(state_->virq_domids[virq]);
  const PortState* state =
      domain == nullptr ? nullptr : find_port(*domain, state_->virq_ports[virq]);
  return state != nullptr && (state->pending != 0 || state->masked != 0);
}

// Closes a port. The remote end of an interdomain channel becomes unbound.
void Machine::close_locked(DomainState& domain, Port port) {
  PortState* state = find_port(domain, port);
  if (state == nullptr || state->kind == kClosed) return;
  const PortState previous = *state;
  *state = {};
  if (&domain == state_->domains.data()) {
    state_->first_free_port = std::min(state_->first_free_port, port);
  }
  if (previous.kind == kVirq && previous.virq < kVirqs) state_->virq_ports[previous.virq] = 0;
  if (previous.kind != kInterdomain) return;
  DomainState* remote_domain = find(previous.remote_domid);
  PortState* remote_end =
      remote_domain == nullptr ? nullptr : find_port(*remote_domain, previous.remote_port);
  if (remote_end == nullptr || remote_end->kind != kInterdomain ||
      remote_end->remote_port != port || remote_end->remote_domid != domain.domid) {
    return;
  }
  remote_end->kind = kUnbound;
  remote_end->remote_port = 0;
}

Result<Port> Machine::alloc_unbound(uint32_t domid, uint32_t remote) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr || domain->dying != 0) return tl::unexpected(ESRCH);
  const auto port = find_free_port(*domain);
  if (!port) return port;
  PortState& state = *find_port(*domain, *port);
  state = {};
  state.remote_domid = remote;
  state.kind = kUnbound;
  return port;
}

Result<void> Machine::send(uint32_t domid, Port port) {
  Delivery delivery;
  {
    const Lock lock(*state_);
    DomainState* domain = find(domid);
    if (domain == nullptr || domain->dying != 0) return tl::unexpected(ESRCH);
    const PortState* state = find_port(*domain, port);
    if (state == nullptr || state->kind == kClosed) return tl::unexpected(EINVAL);
    if (state->kind != kInterdomain) return {};
    DomainState* remote_domain = find(state->remote_domid);
    if (remote_domain == nullptr) return {};
    delivery = signal(*remote_domain, state->remote_port);
  }
  deliver(delivery);
  return {};
}

bool Machine::consume_event(uint32_t domid, Port port) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  PortState* state = domain == nullptr ? nullptr : find_port(*domain, port);
  if (state == nullptr || state->pending == 0) return false;
  state->pending = 0;
  return true;
}

// Xen allocates ports in buckets on demand, and ports beyond the last bucket are invalid.
Result<PortStatus> Machine::port_status(uint32_t domid, Port port) {
  constexpr uint32_t kPortsPerBucket = 128;
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr) return tl::unexpected(ESRCH);
  const PortState* state = find_port(*domain, port);
  const bool beyond_last_bucket =
      domain == state_->domains.data() &&
      port >= (state_->dom0_ports_used / kPortsPerBucket + 1) * kPortsPerBucket;
  if (state == nullptr || beyond_last_bucket) return tl::unexpected(EINVAL);
  const bool is_kernel_port = state->handle == 0;
  if (is_kernel_port ? state->kind == kInterdomain : !is_handle_open(state->handle)) reap_handles();
  return PortStatus{static_cast<PortKind>(state->kind),
                    state->remote_domid,
                    state->remote_port,
                    state->virq,
                    state->pending != 0,
                    state->masked != 0,
                    state->handle};
}

Result<void> Machine::close_port(uint32_t domid, Port port) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr) return tl::unexpected(ESRCH);
  close_locked(*domain, port);
  return {};
}

// --- The evtchn device ---

std::string Machine::fifo_name(uint32_t serial) const {
  return directory_ + "/evtchn." + std::to_string(serial);
}

DomainState& Machine::owner_domain(uint32_t handle) {
  DomainState* domain = find(state_->handles[handle - 1].domid);
  return domain == nullptr ? state_->domains[0] : *domain;
}

// A handle's FIFO has no reader once all descriptors of the handle are closed.
bool Machine::is_handle_open(uint32_t handle) {
  const int fd = open(fifo_name(state_->handles[handle - 1].serial).c_str(),
                      O_WRONLY | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0) return false;
  close(fd);
  return true;
}

void Machine::reap_handles() {
  for (uint32_t index = 0; index < kHandles; ++index) {
    HandleState& handle = state_->handles[index];
    if (handle.used == 0 || is_handle_open(index + 1)) continue;
    DomainState& domain = owner_domain(index + 1);
    for (Port port = 1; const PortState* state = find_port(domain, port); ++port) {
      if (state->handle == index + 1) close_locked(domain, port);
    }
    unlink(fifo_name(handle.serial).c_str());
    handle = {};
  }
}

void Machine::reap() {
  Delivery virq;
  {
    const Lock lock(*state_);
    reap_handles();
    if (reap_domains()) virq = signal_virq(kVirqDomExc);
  }
  deliver(virq);
}

Result<int> Machine::open_handle(bool close_on_exec, uint32_t domid) {
  reap();
  const Lock lock(*state_);
  const auto free_slot = std::find_if(state_->handles.begin(), state_->handles.end(),
                                      [](const HandleState& entry) { return entry.used == 0; });
  if (free_slot == state_->handles.end()) return tl::unexpected(ENFILE);
  const uint32_t serial = ++state_->last_serial;
  if (mkfifo(fifo_name(serial).c_str(), 0600) != 0) return tl::unexpected(errno);
  const int fd = open(fifo_name(serial).c_str(), O_RDWR | (close_on_exec ? O_CLOEXEC : 0));
  if (fd >= 0) (void)fchmod(fd, 0666);  // the daemon reopens the FIFO after it has changed user
  struct stat info {};
  if (fd < 0 || fstat(fd, &info) != 0) return tl::unexpected(errno);
  *free_slot = {1, serial, info.st_ino, domid};
  return fd;
}

Result<uint32_t> Machine::find_handle(int fd) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return tl::unexpected(errno);
  const Lock lock(*state_);
  for (uint32_t index = 0; index < kHandles; ++index) {
    const HandleState& handle = state_->handles[index];
    if (handle.used != 0 && handle.inode == info.st_ino) return index + 1;
  }
  return tl::unexpected(EINVAL);
}

Result<Port> Machine::bind_interdomain(uint32_t handle, uint32_t domid, Port remote) {
  Delivery delivery;
  Port local = 0;
  {
    const Lock lock(*state_);
    DomainState* domain = find(domid);
    if (domain == nullptr) return tl::unexpected(ESRCH);
    DomainState& local_domain = owner_domain(handle);
    PortState* remote_end = find_port(*domain, remote);
    if (remote_end != nullptr && remote_end->kind == kInterdomain) reap_handles();
    if (remote_end == nullptr || remote_end->kind != kUnbound ||
        remote_end->remote_domid != local_domain.domid) {
      return tl::unexpected(EINVAL);
    }
    const auto port = find_free_port(local_domain);
    if (!port) return port;
    local = *port;
    PortState& state = *find_port(local_domain, local);
    state = {};
    state.remote_domid = domid;
    state.remote_port = remote;
    state.handle = handle;
    state.kind = kInterdomain;
    remote_end->remote_port = local;
    remote_end->kind = kInterdomain;
    // A new binding fires once, to cover events that were sent while the port was unbound.
    delivery = signal(local_domain, local);
  }
  deliver(delivery);
  return local;
}

Result<Port> Machine::bind_virq(uint32_t handle, uint32_t virq) {
  if (virq >= kVirqs) return tl::unexpected(EINVAL);
  const Lock lock(*state_);
  if (state_->virq_ports[virq] != 0) reap_handles();
  if (state_->virq_ports[virq] != 0) return tl::unexpected(EEXIST);
  DomainState& local_domain = owner_domain(handle);
  const auto port = find_free_port(local_domain);
  if (!port) return port;
  PortState& state = *find_port(local_domain, *port);
  state = {};
  state.virq = virq;
  state.handle = handle;
  state.kind = kVirq;
  state_->virq_ports[virq] = *port;
  state_->virq_domids[virq] = local_domain.domid;
  if (virq == kVirqDomExc) {
    for (uint32_t domid = 0; domid <= state_->highest_domid; ++domid) {
      state_->changed[domid] = find(domid) != nullptr;
    }
  }
  return port;
}

Result<void> Machine::unbind(uint32_t handle, Port port) {
  const Lock lock(*state_);
  const PortState* state = find_port(owner_domain(handle), port);
  if (state == nullptr) return tl::unexpected(EINVAL);
  if (state->kind == kClosed || state->handle != handle) return tl::unexpected(ENOTCONN);
  close_locked(owner_domain(handle), port);
  return {};
}

Result<void> Machine::notify(uint32_t handle, Port port) {
  Delivery delivery;
  {
    const Lock lock(*state_);
    const PortState* state = find_port(owner_domain(handle), port);
    if (state == nullptr || state->kind == kClosed || state->handle != handle) {
      return tl::unexpected(ENOTCONN);
    }
    DomainState* remote_domain = state->kind == kInterdomain ? find(state->remote_domid) : nullptr;
    if (remote_domain == nullptr) return {};
    delivery = signal(*remote_domain, state->remote_port);
  }
  deliver(delivery);
  return {};
}

void Machine::unmask(uint32_t handle, Port port) {
  Delivery delivery;
  {
    const Lock lock(*state_);
    PortState* state = find_port(owner_domain(handle), port);
    if (state == nullptr || state->kind == kClosed || state->handle != handle) return;
    const bool redeliver = state->masked != 0 && state->pending != 0;
    state->masked = 0;
    if (redeliver) {
      state->pending = 0;
      delivery = signal(owner_domain(handle), port);
    }
  }
  deliver(delivery);
}

// Writes the port number to the handle's FIFO. Each process opens the write end once per handle. A
// missing reader is ignored here; reap() detects it later.
void Machine::write_to_fifo(const Delivery& delivery) {
  const std::lock_guard guard(writers_mutex_);
  auto [entry, inserted] = writers_.try_emplace(delivery.handle, FifoWriter{0, -1});
  FifoWriter& writer = entry->second;
  if (writer.serial != delivery.serial || writer.fd < 0) {
    if (writer.fd >= 0) close(writer.fd);
    writer = {delivery.serial,
              open(fifo_name(delivery.serial).c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC)};
  }
  if (writer.fd < 0) return;
  const ssize_t written = write(writer.fd, &delivery.port, sizeof(delivery.port));
  static_cast<void>(written);
}

}  // namespace vxs::fakexen
