// Base fixture for hot swap tests. Each test starts with a packaged stock daemon running on a fake
// Xen machine.
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "tests/support/fake_guest.hh"
#include "tests/support/processes.hh"
#include "tests/support/stock_host.hh"

namespace vxs::test {

class SwapFixture : public testing::Test {
 protected:
  explicit SwapFixture(StockHost::Kind kind = StockHost::Kind::kC) : host_(kind) {}
  void TearDown() override;

  [[nodiscard]] support::WireClient client() const {
    return support::WireClient(host_.socket_path());
  }
  // Creates a domain, writes its nodes and introduces it, as the toolstack does.
  support::FakeGuest guest(std::uint32_t domid);

  static std::string vxenstored_binary() { return StockHost::vxenstored_binary(); }
  static std::string stock_binary() { return StockHost::stock_binary(); }
  static std::string control(support::FrameClient& client, std::vector<std::string> args) {
    return StockHost::control(client, std::move(args));
  }
  static std::string live_update(support::FrameClient& client, const std::string& binary,
                                 const std::vector<std::string>& start_args = {}) {
    return StockHost::live_update(client, binary, start_args);
  }

  // Swap from the stock daemon to this build, and from this build to C xenstored, respectively.
  // Both raise a fatal test failure if the swap fails.
  void swap_to_vxenstored();
  void swap_to_stock(const std::vector<std::string>& start_args = {});

  // Returns the path of the executable that pid() is running.
  [[nodiscard]] std::string program() const;
  // Returns vxenstored's daemon. Throws std::runtime_error if none is running.
  [[nodiscard]] pid_t daemon_pid() const;
  [[nodiscard]] pid_t pid() const { return host_.pid(); }
  // Returns the combined output of all daemons.
  [[nodiscard]] std::string output() const { return host_.output(); }
  // Waits until output(), which is written asynchronously, contains `text` at or after offset
  // `from`. Returns false on timeout.
  [[nodiscard]] bool wait_for_log(std::string_view text, std::size_t from = 0) const;
  [[nodiscard]] std::string dir() const { return host_.dir(); }
  [[nodiscard]] support::FakeMachine& machine() { return host_.machine(); }
  [[nodiscard]] StockHost& host() { return host_; }

  /// Returns the error name, or "" on success.
  static std::string write(support::FrameClient& client, std::string_view path,
                           std::string_view value, std::uint32_t tx = 0);
  /// Returns the value, or the error name on failure.
  static std::string read(support::FrameClient& client, std::string_view path,
                          std::uint32_t tx = 0);

 private:
  StockHost host_;
};

}  // namespace vxs::test
