// Fixture for live update tests: a supervised daemon that is updated with the distribution's
// xenstore-control.
//
// To test an update between two versions, set VXS_BUILD_DIR to the build directory of the old
// version and VXS_UPDATE_TO to the binary of the new one.
#pragma once

#include <gtest/gtest.h>
#include <sys/types.h>

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/child_process.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

using namespace std::chrono_literals;
using support::eventually;
using support::FrameClient;
using support::kDefaultTimeout;
using support::WireClient;
using support::zstrings;

/// A running `xenstore-control live-update`.
class UpdateCommand {
 public:
  UpdateCommand(const std::string& rundir, const std::vector<std::string>& args);
  /// Waits for the command and returns its exit code: 0 if the update succeeded, or 3 if it failed
  /// (see output() for the reason). Returns -1 on a timeout or if a signal killed the command.
  int wait(std::chrono::milliseconds timeout = kDefaultTimeout);
  [[nodiscard]] std::string output() const;

 private:
  std::string output_;
  support::ChildProcess process_;
};

class LiveUpdate : public testing::Test {
 protected:
  /// `machine` is the directory of a support::FakeMachine, for tests that need guests.
  explicit LiveUpdate(std::vector<std::string> extra_args = {},
                      const std::string& parent = support::scratch_parent(),
                      const std::string& machine = "");
  explicit LiveUpdate(support::VxenstoredOptions options);
  void TearDown() override;

  /// Returns the daemon's pid, waiting for the daemon to start if necessary.
  [[nodiscard]] pid_t daemon() const { return supervisor.daemon_pid(); }
  /// Returns the path of the binary that the daemon is running.
  [[nodiscard]] std::string daemon_binary() const;
  /// Sends SIGKILL to the daemon and waits until the process is gone.
  void kill_daemon() const { supervisor.kill_daemon(); }

  /// Copies the vxenstored binary into the test's directory and returns the new path.
  std::string copy_vxenstored(const std::string& name) const;
  /// Sets how the dummy binary fails. See update_dummy.cc.
  void set_dummy_mode(const std::string& mode) const;
  [[nodiscard]] static std::string dummy_binary();

  struct Result {
    int code = -1;
    std::string output;
  };
  [[nodiscard]] Result update(std::vector<std::string> args) const;
  /// Checks that the old binary was restarted after a failed update and is serving clients.
  /// `before` is the daemon's pid before the update.
  void expect_old_binary_restarted(pid_t before);

  [[nodiscard]] WireClient client() const { return WireClient(supervisor.socket_path()); }
  static std::string write(FrameClient& client, std::string_view path, std::string_view value,
                           std::uint32_t tx = 0);
  static std::string read(FrameClient& client, std::string_view path, std::uint32_t tx = 0);
  static std::uint32_t start_tx(FrameClient& client);
  static std::string commit(FrameClient& client, std::uint32_t tx);

  support::VxenstoredProcess supervisor;
};

/// Inherit from this class before LiveUpdate, so that the machine outlives the daemon.
class WithMachine {
 protected:
  support::FakeMachine machine_;
};

}  // namespace vxs::test
