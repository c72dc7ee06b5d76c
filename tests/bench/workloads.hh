#pragma once
// The workloads that repeat one operation, such as a READ or a transaction.

#include <functional>
#include <string>
#include <vector>

#include "tests/bench/host.hh"

namespace vxs::bench {

// Executes the given number of operations, and returns how many transactions had to be retried.
// Must not outlive its host.
using Load = std::function<unsigned(unsigned operations)>;

struct Workload {
  std::string name;
  unsigned operations;  // In one run.
  // Creates the nodes and the clients.
  std::function<Load(Host&)> prepare;
};

// Creates a directory that is as large and as deep as that of a backend, but is not watched.
// Its nodes include r1 to r3 and w1 to w3. Returns its path.
std::string create_backend(Client& client, unsigned number);

// The workloads can share a host if they run in this order. Those on rings are last, because they
// add the guests that they need.
[[nodiscard]] std::vector<Workload> workloads();

}  // namespace vxs::bench
