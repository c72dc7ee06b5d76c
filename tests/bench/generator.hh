#pragma once
// The socket load generator. It uses one thread and one epoll instance to run a closed loop on each
// connection.

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "tests/bench/connection.hh"
#include "tests/bench/script.hh"

namespace vxs::bench {

// Minimum number of operations per run. On a busy machine, a short run may get almost no CPU time,
// and the daemon's background work would then be attributed to just one or two operations.
inline constexpr std::uint64_t kMinOperations = 100;

struct LoadResult {
  std::uint64_t operations = 0;
  std::uint64_t requests = 0;
  std::uint64_t retries = 0;  // Number of retries after EAGAIN.
  double seconds = 0;
  // One entry per operation, including the time for retries.
  std::vector<std::uint64_t> latencies_ns;
};

class Generator {
 public:
  // Opens one connection per script. Throws BenchError on failure.
  Generator(const std::string& socket_path, std::vector<std::unique_ptr<Script>> scripts);
  ~Generator();
  Generator(const Generator&) = delete;
  Generator& operator=(const Generator&) = delete;

  // Runs the scripts until `duration` has elapsed and at least kMinOperations have completed, or
  // until all scripts are finished. Operations in progress at that point are completed and no new
  // ones are started, so the CPU time used corresponds exactly to the operations counted. Throws
  // BenchError if operations are still pending after `duration` + `grace`. May be called
  // repeatedly, for example for a warm-up and then a measurement.
  LoadResult run(std::chrono::nanoseconds duration,
                 std::chrono::nanoseconds grace = std::chrono::seconds(60));

 private:
  struct Client {
    Connection connection;
    std::unique_ptr<Script> script;
    std::chrono::steady_clock::time_point start_time;
    bool in_operation = false;
    bool wants_output = false;
  };

  // Sends the client's next request. Returns false if there is nothing to send.
  bool advance(Client& client, LoadResult& result, std::chrono::steady_clock::time_point now,
               bool may_start);
  void handle_replies(Client& client, LoadResult& result,
                      std::chrono::steady_clock::time_point deadline);
  void update_epoll_events(Client& client);

  int epoll_ = -1;
  std::vector<std::unique_ptr<Client>> clients_;
  // Number of clients that are waiting for a reply.
  std::size_t active_ = 0;
};

}  // namespace vxs::bench
