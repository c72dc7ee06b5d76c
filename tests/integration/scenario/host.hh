// A simulated Xen host: the real daemon on the fake machine, the dom0 kernel on its ring, and named
// client processes. Tests can advance the daemon's wall clock.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "tests/support/child_process.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::scenario {

/// A Xenstore client process with a given name, such as "xl" or "vif-bridge". The history
/// attributes the requests sent through client() to this process.
class Process {
 public:
  Process(std::unique_ptr<support::ChildProcess> child, std::unique_ptr<support::WireClient> client)
      : child_(std::move(child)), client_(std::move(client)) {}
  [[nodiscard]] support::FrameClient& client() { return *client_; }
  /// Kills the process abruptly, as the OOM killer would.
  void kill() { child_->kill9(); }

 private:
  std::unique_ptr<support::ChildProcess> child_;
  std::unique_ptr<support::WireClient> client_;
};

/// The constructor, start() and wait_for_history() throw std::runtime_error on failure.
class Host {
 public:
  Host();
  ~Host();
  Host(const Host&) = delete;
  Host& operator=(const Host&) = delete;

  /// Advances the daemon's wall clock without sleeping.
  void advance_clock(double seconds);
  /// Starts a client process whose command name is `name`.
  [[nodiscard]] Process start(const std::string& name);
  [[nodiscard]] support::FakeMachine& machine() { return machine_; }
  [[nodiscard]] support::FakeGuest& kernel() { return *kernel_; }
  [[nodiscard]] support::FrameClient& admin() { return *admin_; }
  [[nodiscard]] std::string socket() const { return daemon_->socket_path(); }
  [[nodiscard]] std::string dir() const { return dir_.path(); }
  [[nodiscard]] std::string history() const { return daemon_->history_dir(); }

  /// Waits until the history contains all earlier changes.
  void wait_for_history();
  [[nodiscard]] test::VxsResult vxs(std::vector<std::string> arguments) const;

 private:
  support::TempDir dir_;
  support::FakeMachine machine_;
  std::int64_t* clock_offset_us_ = nullptr;
  std::unique_ptr<support::VxenstoredProcess> daemon_;
  std::unique_ptr<support::FakeGuest> kernel_;
  std::unique_ptr<support::WireClient> admin_;
  /// Source of unique numbers for process directories and history end markers.
  int counter_ = 0;
};

}  // namespace vxs::scenario
