// Guest workloads: a well-behaved guest that verifies its replies, and an attack by a malicious
// guest.
#pragma once

#include <cstdint>
#include <map>
#include <random>
#include <string>

#include "tests/support/fake_guest.hh"

namespace vxs::fakexen {

// A well-behaved guest that issues random writes, reads, watches, transactions and removals under
// its domain path, using relative paths. It checks every reply and expected watch event against its
// own writes, so no other client may write to its nodes. `guest` must outlive this object.
class BusyGuest {
 public:
  BusyGuest(support::FakeGuest& guest, uint64_t seed) : guest_(guest), random_(seed) {}

  // Performs one random operation, which takes one to ten requests. Throws support::WireError on a
  // communication failure or an incorrect reply.
  void step();

 private:
  void expect_ok(const support::Frame& reply, const char* request_name);
  void verify_node(const std::string& key);
  void run_watch();
  void run_transaction();
  unsigned random_below(unsigned bound) { return static_cast<unsigned>(random_() % bound); }
  std::string random_key() { return "busy/" + std::to_string(random_below(8)); }
  std::string random_value() {
    return std::string(random_below(60), 'v') + std::to_string(random_());
  }

  support::FakeGuest& guest_;
  std::mt19937_64 random_;
  std::map<std::string, std::string> nodes_;
};

// Sets some of the ring indices to arbitrary values, and signals the event channel.
void corrupt_indices(support::FakeGuest& guest, std::mt19937_64& random);

// Resets the ring with the reconnection handshake (A20 in docs/internals/conformance.md). Returns
// false if the daemon does not advertise the feature or does not complete the handshake within
// `timeout`.
bool reconnect(support::FakeGuest& guest, std::chrono::milliseconds timeout);

}  // namespace vxs::fakexen
