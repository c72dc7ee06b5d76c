// The fake machine: a model of Xen's domains, event channels and ring pages. Its state is shared by
// all processes that open the same directory: the daemon under test (through the preloaded
// library), the guests and the test itself. It is safe to use from multiple threads and processes,
// and any of these processes may be killed at any time.
//
// An event channel handle stays open as long as any process holds its descriptor, including across
// fork, exec and descriptor passing. A page mapping ends when its process exits. The ports of a
// closed handle are closed lazily, by the next call that depends on their state. As in Xen, the
// guest's end then becomes unbound again.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "tests/fakexen/machine_state.hh"

#include <tl/expected.hpp>

namespace vxs::fakexen {

using Port = uint32_t;
using Uuid = std::array<uint8_t, 16>;
/// The error is an errno value.
template <class T>
using Result = tl::expected<T, int>;

constexpr uint32_t kVirqDomExc = 3;
/// The dom0 kernel's port for its own ring, as reported by /proc/xen/xsd_port.
constexpr Port kDom0StorePort = 1;
/// The frame number of every guest's ring page. A foreign mapping of any other frame fails.
constexpr uint64_t kStoreGfn = 0xFEFFC;

/// A snapshot of a domain's state.
struct Domain {
  uint32_t domid;
  /// Unique among all domains that this machine has created, even if a domid is reused.
  uint32_t instance_id;
  Uuid handle;
  bool shutdown;
  uint32_t reason;
  bool dying;
  Port store_port;
};

/// A snapshot of a port's state. See PortState for the fields.
struct PortStatus {
  PortKind kind;
  uint32_t remote_domid;
  Port remote_port;
  uint32_t virq;
  bool pending;
  bool masked;
  uint32_t handle;
};

/// Makes a system call that does nothing. It stands for an ioctl or a write() of the real Xen
/// libraries, so that benchmarks count the cost of entering the kernel.
void simulate_system_call();

class Machine {
 public:
  /// Opens the machine in `directory`. If there is none, creates one that contains only dom0.
  /// Throws std::system_error.
  explicit Machine(const std::string& directory);
  ~Machine();
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  // --- Domains, as seen by the toolstack ---
  /// Creates a domain with a zeroed ring page and an unbound store port. Fails with EINVAL for a
  /// reserved domid, EEXIST if the domid is in use (even by a dying domain), and ENOSPC if the
  /// domain table is full.
  Result<Domain> create_domain(uint32_t domid, const Uuid& handle, bool has_ring = true);
  /// Simulates the guest calling SCHEDOP_shutdown, and raises VIRQ_DOM_EXC. A domain that is
  /// already shut down keeps its original reason. Fails with ESRCH.
  Result<void> shutdown(uint32_t domid, uint32_t reason);
  /// Like XEN_DOMCTL_setdomainhandle: raises no VIRQ and affects no pages or ports. Fails with
  /// ESRCH.
  Result<void> set_handle(uint32_t domid, const Uuid& handle);
  /// Like XEN_DOMCTL_resumedomain: clears the shutdown state. Fails with ESRCH.
  Result<void> resume(uint32_t domid);
  /// Atomically marks the domains as dying and closes their ports, then raises VIRQ_DOM_EXC. Each
  /// domain disappears, raising the VIRQ again, once no process maps its page. Fails with ESRCH if
  /// one of them does not exist, but still destroys the others.
  Result<void> destroy(std::span<const uint32_t> domids);
  /// Like XEN_DOMCTL_soft_reset: closes all ports without allocating new ones, and clears the
  /// shutdown state. The page and the domid are preserved. Fails with ESRCH, or with EINVAL if the
  /// domain is not shut down.
  Result<void> soft_reset(uint32_t domid);
  /// Like EVTCHNOP_reset: closes all ports. Fails with ESRCH.
  Result<void> reset_ports(uint32_t domid);
  /// Allocates a new store port, as the toolstack does after a soft reset. Fails with ESRCH.
  Result<Port> alloc_store_port(uint32_t domid);
  /// Simulates a guest that closes its connected store port and binds a different port to the same
  /// remote end, as Windows does. Returns the new store port. Fails with ESRCH, EINVAL or ENOSPC.
  Result<Port> move_store_port(uint32_t domid);
  /// Returns the domain with the smallest domid >= `first`, including dying domains.
  std::optional<Domain> next_domain(uint32_t first);
  /// Returns up to `max` such domains, in ascending order.
  std::vector<Domain> next_domains(uint32_t first, size_t max);
  std::optional<Domain> domain(uint32_t domid);
  void raise_virq(uint32_t virq);
  /// Makes a newly created, unused domain run the Xenstore daemon instead of dom0. It becomes the
  /// remote domain of its own store port, of dom0's store port, and of the store ports of all
  /// domains created afterwards. Fails with ESRCH.
  Result<void> make_store_domain(uint32_t domid);
  /// Returns the domain that handles VIRQ_DOM_EXC: dom0, unless make_store_domain() was called.
  uint32_t store_domid();
  /// Returns the lowest domid whose change indicator is set, and clears the indicator. Binding
  /// VIRQ_DOM_EXC sets it for all domains. While the VIRQ stays bound, it is set whenever a domain
  /// is created, shuts down, is destroyed or disappears.
  std::optional<uint32_t> take_changed_domain();
  /// Returns whether the process that bound the VIRQ has yet to read or unmask an event.
  bool is_virq_pending(uint32_t virq);

  // --- Ring pages ---
  /// Maps the domain's ring page (grant reference 1) into this process; domid 0 selects dom0's
  /// page. Like the grant device, fails with EINVAL if there is no such grant. A `tracked` mapping
  /// keeps a dying domain from disappearing.
  Result<void*> map_page(uint32_t domid, bool tracked);
  /// Points grant 1 at a new, zeroed page. Existing mappings still refer to the old page. Fails
  /// with ESRCH.
  Result<void> replace_page(uint32_t domid);
  /// Revokes or restores grant 1. While it is revoked, map_page() fails but existing mappings
  /// remain valid. Fails with ESRCH.
  Result<void> set_granted(uint32_t domid, bool granted);
  /// Unmaps a page. Pass `tracked_domid` to also release this process's hold on that domain.
  void unmap_page(void* page, std::optional<uint32_t> tracked_domid);
  /// Drops all tracked mappings of this process's PID. Call it at start-up, because exec keeps the
  /// PID but removes the mappings.
  void clear_mappings();
  /// Opens a file that starts with the ring page of dom0 or the store domain, for use as
  /// /proc/xen/xsd_kva. The caller owns the descriptor.
  [[nodiscard]] int open_ring_file(uint32_t domid) const;

  // --- Event channels, as used by a domain's kernel ---
  Result<Port> alloc_unbound(uint32_t domid, uint32_t remote);
  /// Like EVTCHNOP_send. Does nothing if the port is unbound. Fails with ESRCH or EINVAL.
  Result<void> send(uint32_t domid, Port port);
  /// Returns whether an event has arrived since the last call.
  bool consume_event(uint32_t domid, Port port);
  /// Waits until the domain's doorbell counter differs from `seen` or the timeout expires. Returns
  /// the current value of the counter.
  uint32_t wait(uint32_t domid, uint32_t seen, std::chrono::milliseconds timeout);
  uint32_t doorbell(uint32_t domid);
  /// Wakes up wait() without making any port pending.
  void wake(uint32_t domid);
  /// Fails with ESRCH, or with EINVAL if the port number is out of range.
  Result<PortStatus> port_status(uint32_t domid, Port port);
  Result<void> close_port(uint32_t domid, Port port);

  // --- Event channels, as used by a process through the evtchn device ---
  /// Opens the device for a process that runs in `domid`. The caller owns the returned descriptor.
  /// It is readable when a port is pending and, like the real device, blocking. Fails with ENFILE.
  Result<int> open_handle(bool close_on_exec, uint32_t domid = 0);
  /// Returns the handle for a descriptor that open_handle() returned. Fails with EINVAL.
  Result<uint32_t> find_handle(int fd);
  Result<Port> bind_interdomain(uint32_t handle, uint32_t domid, Port remote);
  /// Fails with EEXIST if the VIRQ is already bound.
  Result<Port> bind_virq(uint32_t handle, uint32_t virq);
  /// unbind() and notify() fail with ENOTCONN if the port was not bound through `handle`.
  Result<void> unbind(uint32_t handle, Port port);
  Result<void> notify(uint32_t handle, Port port);
  void unmask(uint32_t handle, Port port);
  /// Closes the ports of handles that no longer have an open descriptor, and removes dying domains
  /// that were mapped only by processes that have exited.
  void reap();

 private:
  class Lock;
  /// A notification to deliver after the lock is released, so that its system calls do not delay
  /// other processes.
  struct Delivery {
    uint32_t handle = 0;  // index + 1 in MachineState::handles; 0 for none
    uint32_t serial = 0;
    Port port = 0;
    DomainState* domain_to_wake = nullptr;
  };

  void initialise();
  void assign_page(DomainState& domain);
  DomainState* find(uint32_t domid);
  /// Returns the domain in which the process that opened `handle` runs.
  DomainState& owner_domain(uint32_t handle);
  std::span<PortState> ports(DomainState& domain);
  PortState* find_port(DomainState& domain, Port port);
  Result<Port> find_free_port(DomainState& domain);
  Delivery signal(DomainState& domain, Port port);
  Delivery signal_virq(uint32_t virq);
  Delivery ring_doorbell(DomainState& domain);
  void deliver(const Delivery& delivery);
  void write_to_fifo(const Delivery& delivery);
  void close_locked(DomainState& domain, Port port);
  Delivery open_store_port(DomainState& domain);
  bool is_handle_open(uint32_t handle);
  void reap_handles();
  /// Returns whether any domain was removed.
  bool reap_domains();
  bool remove_if_unmapped(DomainState& domain);
  /// Returns whether the domain's page is still mapped. Drops the mappings of exited processes.
  static bool is_mapped(DomainState& domain);
  std::string fifo_name(uint32_t serial) const;

  std::string directory_;
  int pages_fd_ = -1;
  int store_page_fd_ = -1;
  MachineState* state_ = nullptr;
  struct FifoWriter {
    uint32_t serial;
    int fd;
  };
  std::mutex writers_mutex_;
  std::map<uint32_t, FifoWriter> writers_;  // indexed by handle
};

}  // namespace vxs::fakexen
