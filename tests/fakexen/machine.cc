#include "tests/fakexen/machine.hh"

#include <fcntl.h>
#include <linux/futex.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <new>
#include <system_error>
#include <utility>

#include "tests/fakexen/machine_lock.hh"

namespace vxs::fakexen {
namespace {

[[noreturn]] void throw_errno(const std::string& what) {
  throw std::system_error(errno, std::generic_category(), what);
}

void initialise_mutex(pthread_mutex_t& mutex) {
  pthread_mutexattr_t attributes;
  pthread_mutexattr_init(&attributes);
  pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
  pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
  pthread_mutex_init(&mutex, &attributes);
  pthread_mutexattr_destroy(&attributes);
}

// Returns whether the process is running. A zombie counts as exited, because it can no longer have
// a ring page mapped.
bool is_process_alive(int32_t pid) {
  if (kill(pid, 0) != 0 && errno == ESRCH) return false;
  const int fd = open(("/proc/" + std::to_string(pid) + "/stat").c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return errno != ENOENT;
  char text[256] = {};
  const ssize_t bytes_read = read(fd, text, sizeof text - 1);
  close(fd);
  // The format is "pid (name) state ...".
  const char* name_end = bytes_read <= 0 ? nullptr : strrchr(text, ')');
  return name_end == nullptr ||
         (strncmp(name_end, ") Z", 3) != 0 && strncmp(name_end, ") X", 3) != 0);
}

Domain make_snapshot(const DomainState& domain) {
  return {domain.domid,  domain.instance_id, domain.handle,    domain.shutdown != 0,
          domain.reason, domain.dying != 0,  domain.store_port};
}

}  // namespace

void simulate_system_call() { getppid(); }

Machine::Machine(const std::string& directory) : directory_(directory) {
  const int fd = open((directory + "/machine").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) throw_errno(directory + "/machine");
  pages_fd_ = open((directory + "/pages").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (pages_fd_ < 0) throw_errno(directory + "/pages");
  store_page_fd_ = open((directory + "/store-page").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (store_page_fd_ < 0) throw_errno(directory + "/store-page");
  flock(fd, LOCK_EX);
  struct stat info {};
  fstat(fd, &info);
  const bool is_new = info.st_size == 0;
  if (is_new &&
      (ftruncate(fd, sizeof(MachineState)) != 0 || ftruncate(store_page_fd_, kPageSize) != 0 ||
       ftruncate(pages_fd_, static_cast<off_t>(kPages) * kPageSize) != 0)) {
    throw_errno(directory);
  }
  void* memory = mmap(nullptr, sizeof(MachineState), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (memory == MAP_FAILED) throw_errno(directory + "/machine");
  state_ = static_cast<MachineState*>(memory);
  if (is_new) initialise();
  flock(fd, LOCK_UN);
  close(fd);
}

Machine::~Machine() {
  for (const auto& [handle, writer] : writers_) close(writer.fd);
  close(pages_fd_);
  close(store_page_fd_);
  munmap(state_, sizeof(MachineState));
}

void Machine::initialise() {
  initialise_mutex(state_->mutex);
  DomainState& dom0 = state_->domains[0];
  dom0.used = 1;
  dom0.instance_id = ++state_->last_instance_id;
  dom0.has_ring = 1;
  dom0.page = state_->next_page++;
  dom0.store_port = kDom0StorePort;
  state_->dom0_ports[kDom0StorePort].kind = kUnbound;
  state_->slot_by_domid[0] = 1;
  state_->slots_used = 1;
  state_->first_free_port = 1;
}

DomainState* Machine::find(uint32_t domid) {
  if (domid >= kFirstReservedDomid || state_->slot_by_domid[domid] == 0) return nullptr;
  return &state_->domains[state_->slot_by_domid[domid] - 1];
}

Result<Domain> Machine::create_domain(uint32_t domid, const Uuid& handle, bool has_ring) {
  if (domid == 0 || domid >= kFirstReservedDomid) return tl::unexpected(EINVAL);
  reap();
  const Lock lock(*state_);
  if (find(domid) != nullptr) return tl::unexpected(EEXIST);
  const auto slot = std::find_if(state_->domains.begin(), state_->domains.end(),
                                 [](const DomainState& entry) { return entry.used == 0; });
  if (slot == state_->domains.end()) return tl::unexpected(ENOSPC);
  DomainState& domain = *slot;
  const auto index = static_cast<uint32_t>(slot - state_->domains.begin());
  state_->slots_used = std::max(state_->slots_used, index + 1);
  state_->highest_domid = std::max(state_->highest_domid, domid);
  domain.domid = domid;
  domain.instance_id = ++state_->last_instance_id;
  domain.handle = handle;
  domain.shutdown = domain.reason = domain.dying = 0;
  domain.has_ring = has_ring ? 1 : 0;
  domain.mappers = {};
  state_->guest_ports[index] = {};
  domain.used = 1;
  state_->slot_by_domid[domid] = index + 1;
  state_->changed[domid] = true;
  assign_page(domain);
  open_store_port(domain);
  return make_snapshot(domain);
}

void Machine::assign_page(DomainState& domain) {
  domain.page = state_->next_page;
  state_->next_page = state_->next_page % (kPages - 1) + 1;
  fallocate(pages_fd_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
            static_cast<off_t>(domain.page) * static_cast<off_t>(kPageSize), kPageSize);
}

Machine::Delivery Machine::open_store_port(DomainState& domain) {
  const auto port = find_free_port(domain);
  domain.store_port = port.value_or(0);
  if (PortState* state = find_port(domain, domain.store_port)) {
    *state = {};
    state->remote_domid = state_->store_domid;
    state->kind = kUnbound;
  }
  return ring_doorbell(domain);
}

Result<void> Machine::make_store_domain(uint32_t domid) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr || domid == 0) return tl::unexpected(ESRCH);
  state_->store_domid = domid;
  domain->page = kStorePage;
  for (DomainState* entry : {domain, &state_->domains[0]}) {
    if (PortState* port = find_port(*entry, entry->store_port)) port->remote_domid = domid;
  }
  return {};
}

uint32_t Machine::store_domid() {
  const Lock lock(*state_);
  return state_->store_domid;
}

std::optional<uint32_t> Machine::take_changed_domain() {
  reap();
  const Lock lock(*state_);
  if (state_->virq_ports[kVirqDomExc] == 0) return std::nullopt;
  for (uint32_t domid = 0; domid <= state_->highest_domid; ++domid) {
    if (std::exchange(state_->changed[domid], false)) return domid;
  }
  return std::nullopt;
}

Result<void> Machine::shutdown(uint32_t domid, uint32_t reason) {
  Delivery delivery;
  {
    const Lock lock(*state_);
    DomainState* domain = find(domid);
    if (domain == nullptr || domain->dying != 0) return tl::unexpected(ESRCH);
    if (domain->shutdown == 0) domain->reason = reason;
    if (domain->shutdown == 0) state_->changed[domid] = true;
    domain->shutdown = 1;
    delivery = signal_virq(kVirqDomExc);
  }
  deliver(delivery);
  return {};
}

Result<void> Machine::set_handle(uint32_t domid, const Uuid& handle) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr) return tl::unexpected(ESRCH);
  domain->handle = handle;
  return {};
}

Result<void> Machine::resume(uint32_t domid) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr || domain->dying != 0) return tl::unexpected(ESRCH);
  domain->shutdown = domain->reason = 0;
  return {};
}

Result<void> Machine::destroy(std::span<const uint32_t> domids) {
  bool missing = false;
  Delivery virq;
  {
    const Lock lock(*state_);
    for (const uint32_t domid : domids) {
      DomainState* domain = find(domid);
      if (domain == nullptr || domid == 0) {
        missing = true;
        continue;
      }
      domain->dying = 1;
      state_->changed[domid] = true;
      for (Port port = 1; port < kGuestPorts; ++port) close_locked(*domain, port);
      deliver(ring_doorbell(*domain));
    }
    virq = signal_virq(kVirqDomExc);
  }
  deliver(virq);
  reap();
  if (missing) return tl::unexpected(ESRCH);
  return {};
}

Result<void> Machine::soft_reset(uint32_t domid) {
  const auto before = domain(domid);
  if (before && !before->shutdown) return tl::unexpected(EINVAL);
  if (const auto closed = reset_ports(domid); !closed) return closed;
  return resume(domid);
}

Result<void> Machine::reset_ports(uint32_t domid) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr || domain->dying != 0 || domid == 0) return tl::unexpected(ESRCH);
  for (Port port = 1; port < kGuestPorts; ++port) close_locked(*domain, port);
  return {};
}

Result<Port> Machine::alloc_store_port(uint32_t domid) {
  Delivery delivery;
  Port port = 0;
  {
    const Lock lock(*state_);
    DomainState* domain = find(domid);
    if (domain == nullptr || domain->dying != 0 || domid == 0) return tl::unexpected(ESRCH);
    delivery = open_store_port(*domain);
    port = domain->store_port;
  }
  deliver(delivery);
  return port;
}

Result<Port> Machine::move_store_port(uint32_t domid) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr) return tl::unexpected(ESRCH);
  PortState* const from = find_port(*domain, domain->store_port);
  if (from == nullptr || from->kind != kInterdomain) return tl::unexpected(EINVAL);
  const auto to = find_free_port(*domain);
  if (!to) return to;
  find_port(*find(from->remote_domid), from->remote_port)->remote_port = *to;
  *find_port(*domain, *to) = *from;
  *from = {};
  domain->store_port = *to;
  return to;
}

std::optional<Domain> Machine::next_domain(uint32_t first) {
  const Lock lock(*state_);
  for (uint32_t domid = first; domid <= state_->highest_domid; ++domid) {
    if (const DomainState* domain = find(domid)) return make_snapshot(*domain);
  }
  return std::nullopt;
}

std::vector<Domain> Machine::next_domains(uint32_t first, size_t max) {
  std::vector<Domain> domains;
  const Lock lock(*state_);
  domains.reserve(std::min<size_t>(max, state_->slots_used));
  for (uint32_t domid = first; domid <= state_->highest_domid && domains.size() < max; ++domid) {
    if (const DomainState* domain = find(domid)) domains.push_back(make_snapshot(*domain));
  }
  return domains;
}

std::optional<Domain> Machine::domain(uint32_t domid) {
  const Lock lock(*state_);
  const DomainState* domain = find(domid);
  if (domain == nullptr) return std::nullopt;
  return make_snapshot(*domain);
}

Result<void*> Machine::map_page(uint32_t domid, bool tracked) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr || domain->dying != 0 || domain->has_ring == 0) {
    return tl::unexpected(EINVAL);
  }
  if (tracked) {
    const auto& pids = domain->mappers;
    if (std::find(pids.begin(), pids.end(), getpid()) == pids.end()) {
      const auto free_slot =
          std::find_if(domain->mappers.begin(), domain->mappers.end(),
                       [](int32_t pid) { return pid == 0 || !is_process_alive(pid); });
      if (free_slot == domain->mappers.end()) return tl::unexpected(ENOSPC);
      *free_slot = getpid();
    }
  }
  const bool is_store_page = domain->page == kStorePage;
  const uint32_t page_index = is_store_page ? 0 : domain->page;
  void* page = mmap(nullptr, kPageSize, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE,
                    is_store_page ? store_page_fd_ : pages_fd_,
                    static_cast<off_t>(page_index) * static_cast<off_t>(kPageSize));
  if (page == MAP_FAILED) return tl::unexpected(errno);
  return page;
}

Result<void> Machine::replace_page(uint32_t domid) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr || domain->page == kStorePage) return tl::unexpected(ESRCH);
  assign_page(*domain);
  return {};
}

Result<void> Machine::set_granted(uint32_t domid, bool granted) {
  const Lock lock(*state_);
  DomainState* domain = find(domid);
  if (domain == nullptr) return tl::unexpected(ESRCH);
  domain->has_ring = granted ? 1 : 0;
  return {};
}

void Machine::unmap_page(void* page, std::optional<uint32_t> tracked_domid) {
  munmap(page, kPageSize);
  if (!tracked_domid) return;
  Delivery virq;
  {
    const Lock lock(*state_);
    DomainState* domain = find(*tracked_domid);
    if (domain == nullptr) return;
    std::replace(domain->mappers.begin(), domain->mappers.end(), getpid(), 0);
    if (remove_if_unmapped(*domain)) virq = signal_virq(kVirqDomExc);
  }
  deliver(virq);
}

void Machine::clear_mappings() {
  Delivery virq;
  {
    const Lock lock(*state_);
    for (uint32_t slot = 1; slot < state_->slots_used; ++slot) {
      auto& pids = state_->domains[slot].mappers;
      std::replace(pids.begin(), pids.end(), getpid(), 0);
    }
    if (reap_domains()) virq = signal_virq(kVirqDomExc);
  }
  deliver(virq);
}

int Machine::open_ring_file(uint32_t domid) const {
  const char* const name = domid == 0 ? "/pages" : "/store-page";
  return open((directory_ + name).c_str(), O_RDWR | O_CLOEXEC);
}

bool Machine::is_mapped(DomainState& domain) {
  for (int32_t& pid : domain.mappers) {
    if (pid != 0 && !is_process_alive(pid)) pid = 0;
  }
  return domain.mappers != std::array<int32_t, kMappers>{};
}

bool Machine::remove_if_unmapped(DomainState& domain) {
  if (domain.used == 0 || domain.dying == 0 || is_mapped(domain)) return false;
  state_->slot_by_domid[domain.domid] = 0;
  state_->changed[domain.domid] = true;
  domain.used = 0;
  return true;
}

bool Machine::reap_domains() {
  bool removed = false;
  for (uint32_t slot = 1; slot < state_->slots_used; ++slot) {
    removed = remove_if_unmapped(state_->domains[slot]) || removed;
  }
  return removed;
}

uint32_t Machine::doorbell(uint32_t domid) {
  const Lock lock(*state_);
  const DomainState* domain = find(domid);
  return domain == nullptr ? 0 : domain->doorbell.load();
}

void Machine::wake(uint32_t domid) {
  Delivery delivery;
  {
    const Lock lock(*state_);
    if (DomainState* domain = find(domid)) delivery = ring_doorbell(*domain);
  }
  deliver(delivery);
}

uint32_t Machine::wait(uint32_t domid, uint32_t seen, std::chrono::milliseconds timeout) {
  DomainState* domain = nullptr;
  {
    const Lock lock(*state_);
    domain = find(domid);
  }
  if (domain == nullptr) return seen + 1;
  const timespec limit{timeout.count() / 1000, timeout.count() % 1000 * 1'000'000};
  ++domain->waiters;
  if (domain->doorbell.load() == seen) {
    syscall(SYS_futex, &domain->doorbell, FUTEX_WAIT, seen, &limit, nullptr, 0);
  }
  --domain->waiters;
  return domain->doorbell.load();
}

Machine::Delivery Machine::ring_doorbell(DomainState& domain) {
  ++domain.doorbell;
  return {0, 0, 0, &domain};
}

void Machine::deliver(const Delivery& delivery) {
  if (delivery.handle != 0) write_to_fifo(delivery);
  if (delivery.domain_to_wake != nullptr && delivery.domain_to_wake->waiters.load() != 0) {
    syscall(SYS_futex, &delivery.domain_to_wake->doorbell, FUTEX_WAKE, INT_MAX, nullptr, nullptr,
            0);
  }
}

}  // namespace vxs::fakexen
