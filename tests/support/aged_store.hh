// The state directory of a host that has run for half a year. See tests/README.md.
#pragma once

#include <filesystem>
#include <stdexcept>
#include <string>
#include <utility>

#include "tests/support/shell.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::support {

/// Fills `state_dir`. The test program must list `simulated_host` under RUNS. Throws
/// std::runtime_error on failure.
inline void copy_aged_store(const std::string& state_dir) {
  const std::string script = R"("$VXS_SOURCE_DIR/tests/support/aged_store.py")";
  if (run_in_shell("/usr/bin/python3 -B " + script + " '" + state_dir + "'").wait_status != 0)
    throw std::runtime_error("cannot create the aged store");
}

/// Discards the daemon's state, and starts it again from the aged store.
inline void restart_with_aged_store(VxenstoredProcess& daemon) {
  daemon.kill9();
  std::filesystem::remove_all(std::filesystem::canonical(daemon.journal_dir()));
  std::filesystem::remove_all(daemon.runtime_dir());
  std::filesystem::remove_all(daemon.state_dir());
  copy_aged_store(daemon.state_dir());
  daemon.restart();
}

/// A daemon that has started from the aged store.
struct AgedVxenstored : VxenstoredProcess {
  explicit AgedVxenstored(VxenstoredOptions options = {}) : VxenstoredProcess(std::move(options)) {
    restart_with_aged_store(*this);
  }
};

}  // namespace vxs::support
