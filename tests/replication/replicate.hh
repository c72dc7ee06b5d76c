// Runs the vxenstored-replicate of this build.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "tests/support/child_process.hh"

namespace vxs::test {

struct Ended {
  int exit_code = -1;
  std::string out, err;
};

// To its end, with a PATH that has the programs of this build. The first argument is the program.
Ended run_program(const std::vector<std::string>& arguments);
// Whether an error says that etcd missed the 0.3 s of a call, as it may on a busy machine.
bool is_late(const std::string& error);
// run_program() for a command of `fleet`, which runs again if it gave up because etcd was late.
Ended run_fleet(const std::vector<std::string>& arguments);
// In the background, with the same PATH, and with stdout and stderr in a file.
support::ChildProcess start_program(const std::vector<std::string>& arguments,
                                    const std::string& output);

// "vxenstored-replicate --config /dev/null --etcd … --name host", and then `more`.
std::vector<std::string> replicate(const std::vector<std::string>& etcd, const std::string& host,
                                   const std::vector<std::string>& more);
// The same in the background, logging to a file.
support::ChildProcess start_replicate(const std::vector<std::string>& etcd, const std::string& host,
                                      const std::vector<std::string>& more,
                                      const std::string& output);

}  // namespace vxs::test
