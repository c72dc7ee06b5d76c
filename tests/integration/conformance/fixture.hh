// The base fixture for conformance tests. The tests of a suite share one daemon, and each test uses
// a separate subtree.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <thread>

#include "tests/integration/conformance/client.hh"
#include "tests/support/eventually.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::conformance {

using namespace support;  // Every test uses the message types and process helpers.
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class Conformance : public testing::Test {
 protected:
  static void SetUpTestSuite() { start_daemon({}); }
  static void start_daemon(VxenstoredOptions options);
  static void TearDownTestSuite();

  [[nodiscard]] static VxenstoredProcess& daemon() { return *daemon_; }
  [[nodiscard]] static pid_t daemon_pid() { return daemon_->daemon_pid(); }
  [[nodiscard]] static Client connect() { return Client(daemon_->socket_path()); }

  /// Returns "/<test name>" + `suffix`, a path that no other test in the suite uses.
  [[nodiscard]] static std::string test_path(const std::string& suffix = "");

  /// Returns true if the daemon's log contains `text`. Logging is asynchronous, so callers should
  /// poll.
  static bool logged(const std::string& text) {
    return daemon_->output().find(text) != std::string::npos;
  }

  /// Returns the value of `key` in the output of CONTROL vxs-status.
  static std::string status(Client& client, const std::string& key);

 private:
  static std::unique_ptr<VxenstoredProcess> daemon_;
};

}  // namespace vxs::conformance
