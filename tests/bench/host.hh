#pragma once
// A Xen host: a daemon, and the toolstack, dom0 kernel and guests that replay the recording on it.

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "tests/bench/client.hh"
#include "tests/bench/server.hh"

namespace vxs::bench {

// The clients' view of a replay. Leaves out the requests of xenstore-read and xenstore-write.
struct ReplayStatistics {
  unsigned retries = 0;  // Transactions that failed with EAGAIN.
  std::vector<double> latencies_us;
};

// Domids are allocated in ascending order from 1 and wrap around, as in Xen. The VM in domain 7 is
// named vm7. All methods throw BenchError on failure. Only calls of start_vm() and detach() may be
// concurrent.
class Host {
 public:
  // Starts the daemon, and replays the boot of dom0.
  explicit Host(const ServerOptions& options = {});

  [[nodiscard]] Server& server() { return server_; }
  // Returns a long-lived socket client.
  [[nodiscard]] Client& toolstack() { return toolstack_; }
  // Returns the rings of the running guests, by domid.
  [[nodiscard]] std::map<std::uint32_t, Client>& guests() { return guests_; }

  // Replays `xl create` and the boot of the guest, and returns the domid. Adds to `statistics`.
  std::uint32_t start_vm(ReplayStatistics* statistics = nullptr);
  // Closes the two idle sockets of a VM from start_vm(), as if xl had exited. The VM can then no
  // longer be stopped.
  void detach(std::uint32_t domid);
  // Replays `xl shutdown` and the clean-up, for a VM from start_vm().
  void stop_vm(std::uint32_t domid);
  // Replays abridged starts until there are `count` guests. These VMs have no xl process.
  void populate(unsigned count);
  // Like populate(), but only writes the nodes. The stock daemons would take too long to match the
  // watches of a large host.
  void populate_without_watches(unsigned count);
  // Adds a guest that has a ring but no nodes, and returns its domid.
  std::uint32_t add_bare_guest();

 private:
  class Replay;
  struct Vm {
    std::uint32_t domid = 0;
    std::string uuid, mac;
    Client* ring = nullptr;
    std::map<std::string, Client> sockets;  // By actor.
  };

  Vm& create_domain();
  [[nodiscard]] Frame introduce_request(std::uint32_t domid);
  // Consumes the watch events of the connections that only a replay would read.
  void discard_events();

  Server server_;
  fakexen::Machine machine_;
  Client toolstack_;
  Client kernel_;   // dom0's ring
  Client console_;  // xenconsoled
  std::mutex kernel_mutex_, console_mutex_;
  std::mutex domains_mutex_;  // Held while create_domain() changes the following members.
  std::map<std::uint32_t, Client> guests_;
  std::map<std::uint32_t, Vm> vms_;
  std::uint32_t last_domid_ = 0;
  std::uint32_t domains_created_ = 0;
};

}  // namespace vxs::bench
