// Command-line options of kill_soak.
#pragma once

#include <cstdint>
#include <string>

namespace vxs::test {

struct SoakOptions {
  int kills = 50;
  std::uint64_t seed = 0;  // 0 selects a random seed.
  std::string durability = "process";
  // Parent of the state and journal directories. Segments are memory-mapped on a tmpfs and written
  // with pwrite() elsewhere.
  std::string journal = "/dev/shm";
  int clients = 4;
  int check_every = 10;
  int max_uptime_ms = 250;
};

// Returns -1 on success, or the exit status if the program should exit (--help or a usage error).
int parse_soak_options(int argc, char** argv, SoakOptions& options);

}  // namespace vxs::test
