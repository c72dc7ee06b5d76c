// Runs a packaged stock daemon on a fake Xen machine, so that tests can hot-swap it with vxenstored
// and then swap to C xenstored.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/fake_machine.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"
#include "tests/support/xen_program.hh"

namespace vxs::test {

class StockHost {
 public:
  enum class Kind { kC, kOxenstored };
  explicit StockHost(Kind kind = Kind::kC);
  // Terminates all processes that were started for this host.
  ~StockHost();
  StockHost(const StockHost&) = delete;
  StockHost& operator=(const StockHost&) = delete;

  static std::string vxenstored_binary();
  static std::string stock_binary() { return support::xen_program("xenstored"); }

  // Sends one CONTROL live-update request and returns the reply text or error name, without the
  // trailing NUL.
  static std::string control(support::FrameClient& client, std::vector<std::string> args);
  // Does the same as `xenstore-control live-update BINARY`. `start_args` are extra arguments for
  // -s, which is retried while oxenstored replies BUSY. Returns "OK" or the error message.
  static std::string live_update(support::FrameClient& client, const std::string& binary,
                                 const std::vector<std::string>& start_args = {});

  [[nodiscard]] std::string socket_path() const { return stock_.socket_path(); }
  // Returns the pid of the original process, which a hot swap preserves.
  [[nodiscard]] pid_t pid() const { return stock_.pid(); }
  // Waits for that process to exit and returns its wait status, or nullopt on timeout.
  std::optional<int> wait(std::chrono::milliseconds timeout) {
    return stock_.process().wait(timeout);
  }
  // Returns all processes of this host: the original one, its daemons and any respawned
  // supervisors.
  [[nodiscard]] std::vector<pid_t> processes() const;
  // Returns the combined output of all daemons.
  [[nodiscard]] std::string output() const;
  [[nodiscard]] std::string dir() const { return dir_.path(); }
  [[nodiscard]] support::FakeMachine& machine() { return machine_; }
  // Prevents a crash of vxenstored's daemon from failing the test.
  void expect_crashes() { expects_crashes_ = true; }

 private:
  support::FakeMachine machine_;
  support::TempDir dir_{support::scratch_parent()};
  support::StockDaemon stock_;
  bool expects_crashes_ = false;
};

}  // namespace vxs::test
