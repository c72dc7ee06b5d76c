// A load generator for an HA store. Its clients record their requests and replies for the
// linearizability checker.
#pragma once

#include <atomic>
#include <functional>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "tests/replication/linearizable.hh"

namespace vxs::test {

// Returns the current time in nanoseconds on the clock used for Operation::begin and
// Operation::end.
std::int64_t steady_ns();

class Load {
 public:
  // Starts one thread per client. Each client repeatedly connects to a random one of `sockets`,
  // including those of previous leaders.
  Load(std::vector<std::string> sockets, int clients);
  ~Load() { (void)stop(); }

  // Returns the start time of the most recently started write that has been acknowledged.
  [[nodiscard]] std::int64_t newest_write() const { return newest_write_; }
  // Stops the clients and returns their combined history. REQUIRES: no host is still hung;
  // otherwise this call may block until the host resumes.
  std::vector<Operation> stop();

 private:
  void run(int number);
  void talk(const std::string& socket, std::mt19937& random, std::vector<Operation>& history);

  const std::vector<std::string> sockets_;
  std::atomic<bool> ends_{false};
  std::atomic<std::int64_t> newest_write_{0};
  std::atomic<std::uint64_t> next_value_{0};
  std::vector<std::vector<Operation>> histories_;
  std::vector<std::thread> threads_;
};

}  // namespace vxs::test
