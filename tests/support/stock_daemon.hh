// Runs Xen's packaged C xenstored or oxenstored with libfakexen.so preloaded.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "tests/support/child_process.hh"

namespace vxs::support {

class StockDaemon {
 public:
  // Starts the daemon in the foreground and waits until it replies to READ /.
  //
  // - `rundir` holds all of the daemon's files and is created if necessary.
  // - `domains` lists the domids other than 0 that exist in the fake hypervisor ("1,2,5-9"). These
  //   domains have no rings.
  // - `machine` is the directory of a fake machine (fake_machine.hh). By default, a new machine is
  //   created in `rundir`.
  // - `options` are appended to the command line.
  //
  // The library is located through $VXS_BUILD_DIR, and the run-stock script through
  // $VXS_SOURCE_DIR. Throws std::runtime_error if a prerequisite is missing, or with the daemon's
  // output if it is not ready within kDefaultTimeout.
  static StockDaemon start_c(const std::string& rundir, const std::string& domains = "",
                             const std::string& machine = "",
                             const std::vector<std::string>& options = {});
  static StockDaemon start_oxenstored(const std::string& rundir, const std::string& domains = "",
                                      const std::string& machine = "");

  // Creates the socket that a daemon inherits if it is started with -U. The caller closes it.
  [[nodiscard]] static int listen_in(const std::string& rundir);

  [[nodiscard]] pid_t pid() const { return process_.pid(); }
  [[nodiscard]] const std::string& socket_path() const { return socket_path_; }
  [[nodiscard]] ChildProcess& process() { return process_; }

 private:
  StockDaemon(const std::string& kind, const std::string& rundir, const std::string& domains,
              const std::string& machine, const std::vector<std::string>& options = {});

  std::string socket_path_;
  ChildProcess process_;
};

}  // namespace vxs::support
