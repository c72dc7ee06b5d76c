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

#include "tests/crash/kept/crash_points.hh"
#include "tests/daemon/swap/swap_fixture.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/patience.hh"

namespace vxs::test {

inline std::string program_of(pid_t pid) {
  std::error_code error;
  return std::filesystem::read_symlink("/proc/" + std::to_string(pid) + "/exe", error).string();
}

inline std::vector<pid_t> children_of(pid_t pid) {
  const std::string name = std::to_string(pid);
  std::ifstream file("/proc/" + name + "/task/" + name + "/children");
  return {std::istream_iterator<pid_t>(file), {}};
}

inline pid_t parent_of(pid_t pid) {
  std::ifstream file("/proc/" + std::to_string(pid) + "/status");
  for (std::string word; file >> word;) {
    if (word == "PPid:") return file >> word ? std::stoi(word) : 0;
  }
  return 0;
}

// Sends `signal` and waits until the process has exited and its descriptors are closed. The process
// need not be a child of the test. Signal 0 only waits.
inline void kill_and_wait(pid_t pid, int signal = SIGKILL) {
  const auto pidfd = static_cast<int>(syscall(SYS_pidfd_open, pid, 0));
  ASSERT_GE(pidfd, 0);
  EXPECT_EQ(::kill(pid, signal), 0);
  pollfd ended{pidfd, POLLIN, 0};
  EXPECT_EQ(::poll(&ended, 1, 30'000), 1);
  ::close(pidfd);
}

inline std::vector<std::string> points_of(kept::ListedPoint::When when) {
  std::vector<std::string> names;
  for (const auto& point : kept::listed_crash_points(support::required_env("VXS_SOURCE_DIR") +
                                                     "/docs/internals/crash-points.md")) {
    if (point.when == when && point.journal != "disk") names.push_back(point.name);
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

  static std::string ours() { return std::filesystem::canonical(our_binary()).string(); }
  static const std::vector<std::uint64_t>& places(const std::string& point) {
    static const auto kPlaces = kept::crash_points_of(ours());
    return kPlaces.at(point);
  }
  static bool die_at(pid_t pid, const std::string& point) {
    return kept::set_crash_point(pid, ours(), places(point));
  }

  // Returns the pid that new clients see as their peer, which is also the one in the pid file.
  [[nodiscard]] pid_t known() const {
    const support::WireClient one = client();
    ucred peer{};
    socklen_t size = sizeof peer;
    EXPECT_EQ(::getsockopt(one.fd(), SOL_SOCKET, SO_PEERCRED, &peer, &size), 0);
    return peer.pid;
  }
  // Returns the daemon's pid. The daemon is the supervisor's child, or its parent if the daemon
  // respawned the supervisor.
  [[nodiscard]] static pid_t daemon_of(pid_t supervisor) {
    const auto below = children_of(supervisor);
    return below.empty() ? parent_of(supervisor) : below.front();
  }
  [[nodiscard]] bool another_follows(pid_t dead) const {
    return support::eventually([&] {
      const pid_t now = known();
      return now != dead && ::kill(now, 0) == 0;
    });
  }

  // Starts a new round, which leaves a watch event unread, a socket request half sent and a guest
  // request outstanding.
  void begin_something() {
    value_ = std::to_string(++round_);
    ASSERT_EQ(write(*writer_, "/kept", value_), "");
    ASSERT_EQ(write(*writer_, "/w/" + value_, ""), "");
    frame_ = support::encode({.type = support::kWrite,
                              .req_id = 1000 + round_,
                              .tx_id = 0,
                              .payload = support::zstrings({"/half"}) + value_});
    half_ = std::make_unique<support::WireClient>(client());
    // Complete one request first, because a connection that has not reached the daemon is lost if
    // the supervisor crashes (docs/explanation/durability.md).
    ASSERT_EQ(read(*half_, "/kept"), value_);
    half_->send_bytes(std::string_view(frame_).substr(0, 20));
    guest_->send({.type = support::kRead,
                  .req_id = 2000 + round_,
                  .tx_id = 0,
                  .payload = support::zstrings({"name"})});
  }
  /// Completes the round and checks that no client has lost its connection, a reply or an event.
  void expect_all_go_on() {
    half_->send_bytes(std::string_view(frame_).substr(20));
    const auto completed = half_->reply(support::kPatience);
    EXPECT_EQ(completed.req_id, 1000 + round_);
    EXPECT_EQ(completed.error(), "");
    EXPECT_EQ(read(*half_, "/half"), value_);
    EXPECT_EQ(read(*writer_, "/kept"), value_);
    EXPECT_EQ(write(*writer_, "/kept", value_ + "+"), "");
    const auto events = watcher_->drain();
    EXPECT_THAT(events, testing::Not(testing::IsEmpty()));  // May be duplicated (D14).
    EXPECT_THAT(events, testing::Each(support::Event{"/w/" + value_, "t"}));
    EXPECT_EQ(guest_->reply(support::kPatience).req_id, 2000 + round_);
    EXPECT_EQ(write(*guest_, "round", value_), "");
    EXPECT_EQ(read(*guest_, "round"), value_);
    support::WireClient late = client();
    EXPECT_EQ(read(late, "/kept"), value_ + "+");
    for (auto* one : {half_.get(), writer_.get(), &late}) {
      EXPECT_FALSE(one->receive(std::chrono::milliseconds(0)).has_value())
          << "unexpected extra reply";
    }
  }

  // Runs `live-update -f FILE`, then sends `live-update -s` without waiting for the reply.
  static void ask_for(support::WireClient& requester, const std::string& file) {
    ASSERT_EQ(control(requester, {"-f", file}), "OK");
    requester.send({.type = support::kControl,
                    .req_id = kUpdateId,
                    .tx_id = 0,
                    .payload = support::zstrings({"live-update", "-s"})});
  }
  // Returns the reply to `live-update -s`, and checks that no duplicate follows.
  static std::string answer(support::WireClient& requester) {
    const auto reply = requester.reply(support::kPatience);
    EXPECT_EQ(reply.req_id, kUpdateId);
    EXPECT_EQ(requester.call(support::kGetDomainPath, support::zstrings({"1"})).error(), "");
    std::string text = reply.is_error() ? reply.error() : reply.payload;
    while (text.ends_with('\0') || text.ends_with('\n')) text.pop_back();
    return text;
  }
  // Like swap_to_vxenstored() and swap_to_stock(), but also works after the supervisor has been
  // replaced.
  void swap_to(const std::string& file) {
    support::WireClient requester = client();
    ASSERT_EQ(live_update(requester, file), "OK");
    ASSERT_EQ(read(requester, "/kept"), value_ + "+");
    ASSERT_EQ(program_of(known()), file == stock_binary() ? file : ours());
  }

  // --- Crashes that close all connections --------------------------------------

  void expect_all_end() {
    for (auto* one : {half_.get(), writer_.get()})
      EXPECT_TRUE(one->closed_by_peer(support::kPatience));
    ASSERT_TRUE(support::eventually([this] { return host().processes().empty(); }));
  }
  // Starts vxenstored in `rundir` and returns the value of /kept, or the error from reading it.
  [[nodiscard]] static std::string kept_in(const std::string& rundir) {
    std::filesystem::create_directories(rundir);
    support::Command command;
    command.argv = {our_binary(), "-N", "--xen", "off"};
    command.env = {{"XENSTORED_RUNDIR", rundir}};
    command.output = rundir + "/later";
    support::ChildProcess later(command);
    support::wait_until_answering(later, rundir + "/socket", command.output, support::kPatience);
    support::WireClient one(rundir + "/socket");
    std::string found = read(one, "/kept");
    later.signal(SIGTERM);
    EXPECT_TRUE(later.wait(support::kPatience).has_value());
    return found;
  }
  // Imports state_dump with `vxs import` and returns the value of /kept in the result.
  [[nodiscard]] std::string kept_in_stream() const {
    const std::string rundir = dir() + "/imported";
    std::filesystem::create_directories(rundir);
    support::Command command;
    command.argv = {support::required_env("VXS_BUILD_DIR") + "/tools/vxs", "import",
                    dir() + "/state_dump"};
    command.env = {{"XENSTORED_RUNDIR", rundir}};
    command.output = rundir + "/import";
    support::ChildProcess import(command);
    EXPECT_EQ(import.wait(support::kPatience), 0);
    return kept_in(rundir);
  }

  static constexpr std::uint32_t kUpdateId = 77;
  std::unique_ptr<support::WireClient> writer_, watcher_, half_;
  std::unique_ptr<support::FakeGuest> guest_;
  std::uint32_t round_ = 0;
  std::string value_, frame_;
};

}  // namespace vxs::test
