#pragma once
// A Xen host: a daemon, and the toolstack, dom0 kernel and guests that use it.

#include <cstdint>
#include <map>

#include "tests/bench/client.hh"
#include "tests/bench/server.hh"

namespace vxs::bench {

// Domids are allocated in ascending order from 1 and wrap around, as in Xen. All methods throw
// BenchError on failure. Not thread-safe.
class Host {
 public:
  explicit Host(const ServerOptions& options = {});

  [[nodiscard]] Server& server() { return server_; }
  // Returns a long-lived socket client.
  [[nodiscard]] Client& toolstack() { return toolstack_; }
  // Returns the rings of the running guests, by domid.
  [[nodiscard]] std::map<std::uint32_t, Client>& guests() { return guests_; }

  // Adds running VMs as quickly as possible, until there are `count`. Each has the nodes that libxl
  // creates for a console, a disk and a network interface, a ring and four watches.
  void populate(unsigned count);
  // Adds VMs that resemble XCP-ng's HVM guests. Each has a ring, 368 values, and 60 watches that
  // belong to the toolstack.
  void add_large_vms(unsigned count);

  // Start and stop a VM one request at a time, as libxl, the hotplug scripts, the backends in dom0
  // and the guest do. A start opens 21 connections, and a stop opens 11.
  std::uint32_t start_vm();
  void stop_vm(std::uint32_t domid);

 private:
  std::uint32_t create_domain();
  Client& introduce(std::uint32_t domid);

  Server server_;
  fakexen::Machine machine_;
  Client toolstack_;
  Client kernel_;  // dom0's ring
  std::map<std::uint32_t, Client> guests_;
  std::uint32_t last_domid_ = 0;
  std::uint32_t domains_created_ = 0;
};

}  // namespace vxs::bench
