// A fixture that runs each watch test over both dom0 transports: a socket and the kernel's ring.
#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "tests/integration/conformance/fixture.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"

namespace vxs::conformance {

/// A client on dom0's ring. All tests share this ring, so the constructor removes the previous
/// test's watches and transactions.
class Dom0RingClient final : public Client {
 public:
  explicit Dom0RingClient(FakeMachine& machine) : ring_(machine.machine(), 0) {
    (void)ring_.call(kResetWatches, zstrings({""}));
  }
  /// Ensures that the next client does not start in the middle of a message.
  ~Dom0RingClient() override { EXPECT_NO_THROW((void)ring_.call(kResetWatches, zstrings({""}))); }

  void send_bytes(std::string_view bytes) override { ring_.send_bytes(bytes); }

 private:
  bool fill(Deadline deadline) override {
    using std::chrono::milliseconds;
    const auto remaining =
        std::chrono::ceil<milliseconds>(deadline - std::chrono::steady_clock::now());
    const auto frame = ring_.receive(std::max(remaining, milliseconds(0)));
    if (frame) append_input(encode(*frame));
    return frame.has_value();
  }

  FakeGuest ring_;
};

class WatcherTest : public Conformance, public testing::WithParamInterface<std::string> {
 public:
  static void SetUpTestSuite() {
    machine_ = std::make_unique<FakeMachine>();
    start_daemon({.machine = machine_->dir()});
  }
  static void TearDownTestSuite() {
    Conformance::TearDownTestSuite();
    machine_.reset();
  }
  static auto transports() { return testing::Values("socket", "ring"); }
  static std::string name(const testing::TestParamInfo<std::string>& info) { return info.param; }

 private:
  static inline std::unique_ptr<FakeMachine> machine_;
  const std::unique_ptr<Client> owned_client_ = GetParam() == "ring"
                                                    ? std::make_unique<Dom0RingClient>(*machine_)
                                                    : std::make_unique<Client>(connect());

 protected:
  Client& client_ = *owned_client_;
};

}  // namespace vxs::conformance
