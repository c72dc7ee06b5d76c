#pragma once
// Starts and stops domains on a server's fake Xen machine, simulating both the toolstack and the
// guests.

#include <cstdint>
#include <map>
#include <string>

#include "tests/bench/block_script.hh"
#include "tests/bench/connection.hh"
#include "tests/bench/generator.hh"
#include "tests/bench/ring_connection.hh"
#include "tests/bench/server.hh"

namespace vxs::bench {

inline constexpr unsigned kGuestWatches = 10;

// A toolstack with a dedicated socket connection that sends one request at a time. All methods
// throw BenchError on failure.
class RingGuests {
 public:
  explicit RingGuests(Server& server);

  [[nodiscard]] fakexen::Machine& machine() { return machine_; }

  // Starts a VM. Creates the domain, sends the toolstack's 123 requests in 6 transactions (see
  // vm_lifecycle.hh) and INTRODUCE, and then sends the guest's ten watches and the reads and writes
  // of its four frontends. Adds the requests and one operation to `load`.
  void start(std::uint32_t domid, LoadResult& load);
  // Stops a VM. Removes its nodes, sends RELEASE, destroys the domain and waits until the domain no
  // longer exists. Adds the requests and one operation to `load`.
  void stop(std::uint32_t domid, LoadResult& load);

  // Returns the ring connection of a running guest.
  [[nodiscard]] RingConnection& guest(std::uint32_t domid);

 private:
  void run_blocks(const std::vector<Block>& blocks, LoadResult& load);
  // Sends one toolstack request and checks its reply.
  void call(MessageType type, const std::string& body);
  [[nodiscard]] Reply wait_for_reply();
  // Sends the requests that a guest makes while it boots.
  void boot(RingConnection& guest, std::uint32_t domid, LoadResult& load);

  fakexen::Machine machine_;
  Connection toolstack_;
  std::map<std::uint32_t, RingConnection> guests_;
  std::uint32_t instance_count_ = 0;
};

}  // namespace vxs::bench
