// Fixture for crashing a process during a hot swap, while socket clients and a guest have requests
// and watch events in flight.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <string>
#include <vector>

#include "tests/integration/daemon/update/swap/swap_fixture.hh"
#include "tests/support/crash_points.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"

namespace vxs::test {

inline std::string executable_path(pid_t pid) {
  std::error_code error;
  return std::filesystem::read_symlink("/proc/" + std::to_string(pid) + "/exe", error).string();
}

// Sends `signal` and waits until the process has exited and its descriptors are closed. The process
// need not be a child of the test. Signal 0 only waits.
inline void kill_and_wait(pid_t pid, int signal = SIGKILL) {
  const auto pidfd = static_cast<int>(syscall(SYS_pidfd_open, pid, 0));
  ASSERT_GE(pidfd, 0);
  EXPECT_EQ(::kill(pid, signal), 0);
  pollfd exit_poll{pidfd, POLLIN, 0};
  EXPECT_EQ(::poll(&exit_poll, 1, 30'000), 1);
  ::close(pidfd);
}

inline std::vector<std::string> crash_points_for(preserved::DocumentedCrashPoint::Phase when) {
  std::vector<std::string> names;
  for (const auto& point : preserved::parse_crash_point_list(
           support::required_env("VXS_SOURCE_DIR") + "/docs/internals/crash-points.md")) {
    if (point.phase == when) names.push_back(point.name);
  }
  return names;
}

class SwapCrashPoints : public SwapFixture {
 protected:
  void SetUp() override {
    writer_ = std::make_unique<support::WireClient>(client());
    watcher_ = std::make_unique<support::WireClient>(client());
    guest_ = std::make_unique<support::FakeGuest>(guest(3));
    ASSERT_EQ(watcher_->call(support::kWatch, support::zstrings({"/w", "t"})).error(), "");
    ASSERT_EQ(watcher_->drain().size(), 1U);
    ASSERT_EQ(write(*guest_, "name", "three"), "");
  }

  static std::string vxenstored_exe() {
    return std::filesystem::canonical(vxenstored_binary()).string();
  }
  static const std::vector<std::uint64_t>& addresses(const std::string& point) {
    static const auto kAddresses = preserved::read_crash_points(vxenstored_exe());
    return kAddresses.at(point);
  }
  static bool arm_crash_point(pid_t pid, const std::string& point) {
    return preserved::set_crash_point(pid, vxenstored_exe(), addresses(point));
  }

  // Returns the pid that new clients see as their peer, which is also the one in the pid file.
  [[nodiscard]] pid_t published_pid() const {
    const support::WireClient conn = client();
    ucred peer{};
    socklen_t size = sizeof peer;
    EXPECT_EQ(::getsockopt(conn.fd(), SOL_SOCKET, SO_PEERCRED, &peer, &size), 0);
    return peer.pid;
  }

  // Starts a new round, which leaves a watch event unread, a socket request half sent and a guest
  // request outstanding.
  void start_requests() {
    value_ = std::to_string(++round_);
    ASSERT_EQ(write(*writer_, "/data", value_), "");
    ASSERT_EQ(write(*writer_, "/w/" + value_, ""), "");
    frame_ = support::encode({.type = support::kWrite,
                              .req_id = 1000 + round_,
                              .tx_id = 0,
                              .payload = support::zstrings({"/half"}) + value_});
    partial_sender_ = std::make_unique<support::WireClient>(client());
    // Complete one request first, because a connection that has not reached the daemon is lost if
    // the supervisor crashes (docs/explanation/durability.md).
    ASSERT_EQ(read(*partial_sender_, "/data"), value_);
    partial_sender_->send_bytes(std::string_view(frame_).substr(0, 20));
    guest_->send({.type = support::kRead,
                  .req_id = 2000 + round_,
                  .tx_id = 0,
                  .payload = support::zstrings({"name"})});
  }
  /// Completes the round and checks that no client has lost its connection, a reply or an event.
  void expect_clients_unaffected() {
    partial_sender_->send_bytes(std::string_view(frame_).substr(20));
    const auto completed = partial_sender_->reply(support::kDefaultTimeout);
    EXPECT_EQ(completed.req_id, 1000 + round_);
    EXPECT_EQ(completed.error(), "");
    EXPECT_EQ(read(*partial_sender_, "/half"), value_);
    EXPECT_EQ(read(*writer_, "/data"), value_);
    EXPECT_EQ(write(*writer_, "/data", value_ + "+"), "");
    const auto events = watcher_->drain();
    EXPECT_THAT(events, testing::Not(testing::IsEmpty()));  // May be duplicated (D14).
    EXPECT_THAT(events, testing::Each(support::Event{"/w/" + value_, "t"}));
    EXPECT_EQ(guest_->reply(support::kDefaultTimeout).req_id, 2000 + round_);
    EXPECT_EQ(write(*guest_, "round", value_), "");
    EXPECT_EQ(read(*guest_, "round"), value_);
    support::WireClient late_client = client();
    EXPECT_EQ(read(late_client, "/data"), value_ + "+");
    for (auto* conn : {partial_sender_.get(), writer_.get(), &late_client}) {
      EXPECT_FALSE(conn->receive(std::chrono::milliseconds(0)).has_value())
          << "unexpected extra reply";
    }
  }

  // Runs `live-update -f FILE`, then sends `live-update -s` without waiting for the reply.
  static void request_update(support::WireClient& requester, const std::string& file) {
    ASSERT_EQ(control(requester, {"-f", file}), "OK");
    requester.send({.type = support::kControl,
                    .req_id = kUpdateId,
                    .tx_id = 0,
                    .payload = support::zstrings({"live-update", "-s"})});
  }
  // Returns the reply to `live-update -s`, and checks that no duplicate follows.
  static std::string update_reply(support::WireClient& requester) {
    const auto reply = requester.reply(support::kDefaultTimeout);
    EXPECT_EQ(reply.req_id, kUpdateId);
    EXPECT_EQ(requester.call(support::kGetDomainPath, support::zstrings({"1"})).error(), "");
    std::string text = reply.is_error() ? reply.error() : reply.payload;
    while (text.ends_with('\0') || text.ends_with('\n')) text.pop_back();
    return text;
  }
  // Like swap_to_vxenstored() and swap_to_stock(), but also checks the current round's data.
  void swap_to(const std::string& file) {
    support::WireClient requester = client();
    ASSERT_EQ(live_update(requester, file), "OK");
    ASSERT_EQ(read(requester, "/data"), value_ + "+");
    ASSERT_EQ(executable_path(published_pid()), file == stock_binary() ? file : vxenstored_exe());
  }

  // --- Crashes that close all connections --------------------------------------

  void expect_clients_disconnected() {
    for (auto* conn : {partial_sender_.get(), writer_.get()})
      EXPECT_TRUE(conn->closed_by_peer(support::kDefaultTimeout));
    ASSERT_TRUE(support::eventually([this] { return host().processes().empty(); }));
  }
  // Starts vxenstored in `rundir` and returns the value of /data, or the error from reading it.
  [[nodiscard]] static std::string read_after_restart(const std::string& rundir) {
    std::filesystem::create_directories(rundir);
    support::Command command;
    command.argv = {vxenstored_binary(), "-N", "--xen", "off"};
    command.env = {{"XENSTORED_RUNDIR", rundir}};
    command.output = rundir + "/restart-output";
    command.is_group = true;
    support::ChildProcess restarted(command);
    support::wait_for_daemon_ready(restarted, rundir + "/socket", command.output,
                                   support::kDefaultTimeout);
    support::WireClient conn(rundir + "/socket");
    std::string found = read(conn, "/data");
    restarted.signal(SIGTERM);
    EXPECT_TRUE(restarted.wait(support::kDefaultTimeout).has_value());
    return found;
  }
  // Imports state_dump with `vxs import` and returns the value of /data in the result.
  [[nodiscard]] std::string read_after_import() const {
    const std::string rundir = dir() + "/imported";
    std::filesystem::create_directories(rundir);
    support::Command command;
    command.argv = {support::required_env("VXS_BUILD_DIR") + "/tools/vxs", "import",
                    dir() + "/state_dump"};
    command.env = {{"XENSTORED_RUNDIR", rundir}};
    command.output = rundir + "/import";
    support::ChildProcess import(command);
    EXPECT_EQ(import.wait(support::kDefaultTimeout), 0);
    return read_after_restart(rundir);
  }

  static constexpr std::uint32_t kUpdateId = 77;
  std::unique_ptr<support::WireClient> writer_, watcher_, partial_sender_;
  std::unique_ptr<support::FakeGuest> guest_;
  std::uint32_t round_ = 0;
  std::string value_, frame_;
};

}  // namespace vxs::test
