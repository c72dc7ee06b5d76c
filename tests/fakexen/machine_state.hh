// The shared memory of the fake machine. Every participating process maps it from the file
// `machine` in FAKEXEN_DIR, so it is plain data with a fixed layout. Access it only through
// machine.hh.
#pragma once

#include <pthread.h>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace vxs::fakexen {

constexpr uint32_t kFirstReservedDomid = 0x7FF0;
constexpr uint32_t kSlots = 16000;      // maximum number of domains, including dom0
constexpr uint32_t kGuestPorts = 32;    // event channels per guest
constexpr uint32_t kDom0Ports = 16384;  // event channels in dom0
constexpr uint32_t kHandles = 64;       // maximum number of open event channel handles
constexpr uint32_t kVirqs = 24;
constexpr uint32_t kMappers = 4;         // maximum number of processes that map one page
constexpr uint32_t kPages = 1U << 20;    // pages are allocated sequentially and wrap around
constexpr uint32_t kStorePage = kPages;  // page index that selects the file `store-page`
constexpr size_t kPageSize = 4096;

// The values match EVTCHNSTAT_* in xen/event_channel.h.
enum PortKind : uint32_t { kClosed = 0, kUnbound = 1, kInterdomain = 2, kVirq = 4 };

struct PortState {
  uint32_t kind;
  uint32_t remote_domid;  // valid for kUnbound and kInterdomain
  uint32_t remote_port;   // valid for kInterdomain
  uint32_t virq;          // valid for kVirq
  uint32_t handle;        // index + 1 in `handles`, or 0 if the kernel owns the port
  uint32_t pending;
  uint32_t masked;
};

struct DomainState {
  uint32_t used;
  uint32_t domid;
  uint32_t instance_id;  // creation order on this machine, starting at 1
  std::array<uint8_t, 16> handle;
  uint32_t shutdown;
  uint32_t reason;
  uint32_t dying;
  uint32_t has_ring;                      // whether grant 1 exists
  uint32_t page;                          // index in the file `pages`, or kStorePage
  uint32_t store_port;                    // the guest's Xenstore port
  std::array<int32_t, kMappers> mappers;  // PIDs that map the page; 0 marks a free entry
  std::atomic<uint32_t> doorbell;         // futex that counts events sent to the kernel
  std::atomic<uint32_t> waiters;
};

struct HandleState {
  uint32_t used;
  uint32_t serial;  // used in the name of the FIFO
  uint64_t inode;   // inode of the FIFO
  uint32_t domid;   // domain in which the process runs
};

struct MachineState {
  pthread_mutex_t mutex;
  uint32_t last_instance_id;
  uint32_t last_serial;
  uint32_t next_page;
  uint32_t slots_used;                                      // high-water mark of `domains`
  uint32_t highest_domid;                                   // highest domid ever created
  uint32_t first_free_port;                                 // dom0 has no free port below this
  uint32_t dom0_ports_used;                                 // high-water mark of `dom0_ports`
  uint32_t store_domid;                                     // remote domain of the store ports
  std::array<uint32_t, kVirqs> virq_ports;                  // port bound to each VIRQ, or 0
  std::array<uint32_t, kVirqs> virq_domids;                 // domain that owns that port
  std::array<uint32_t, kFirstReservedDomid> slot_by_domid;  // domid -> slot + 1, or 0 if unused
  /// Xen's change indicators, by domid. Meaningful only while VIRQ_DOM_EXC is bound.
  std::array<bool, kFirstReservedDomid> changed;
  std::array<HandleState, kHandles> handles;
  std::array<PortState, kDom0Ports> dom0_ports;
  std::array<DomainState, kSlots> domains;  // slot 0 is dom0
  /// By slot. Separate from `domains`, so that listing the domains reads little memory.
  std::array<std::array<PortState, kGuestPorts>, kSlots> guest_ports;
};

static_assert(std::atomic<uint32_t>::is_always_lock_free);

}  // namespace vxs::fakexen
