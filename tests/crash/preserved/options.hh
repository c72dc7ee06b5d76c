// Command-line options of kill_soak.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include "tests/support/shared_memory.hh"

namespace vxs::test::preserved {

struct Options {
  std::uint64_t kills = 100;  // If 0, run the load for `seconds` without kills.
  std::uint64_t seconds = 0;  // If 0, run until all kills are done.
  std::size_t clients = 32;
  std::size_t guests = 0;                             // Guests run on a fake Xen machine.
  std::uint64_t seed = 0;                             // If 0, choose a random seed.
  std::string directory = support::scratch_parent();  // Parent of the run and state directories.
  bool kill_all = false;  // Also kill the supervisor and the history process.
  bool ha_store = false;  // Replies are held until a fake replicator has confirmed their records.
  std::uint64_t max_delay_ms = 30;    // Maximum time from recovery to the next kill.
  std::uint64_t check_interval = 50;  // Number of kills between full checks.
  std::uint64_t timeout_s = 120;      // Generous, because one sync can take 12 s on a busy disk.
  bool slow_disk = false;             // Stall the disk for 3 s out of every 10 s.
  std::uint64_t crash_points = 0;     // Rounds through all crash points; replaces random kills.
  // File that names the crash point for the next daemon (see crash_at_start.cc).
  std::string control_file;
};

// Returns the exit status if the program should exit now, otherwise -1.
int parse_options(int argc, char** argv, Options& options);

}  // namespace vxs::test::preserved
