// Tests live update from 0.6.0 to this build, and the return to 0.6.0 after a failed update.
// `tests/long upgrade` builds 0.6.0 and sets VXS_OLD_BUILD_DIR.
#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <numeric>

#include "daemon/supervisor/protocol/elf_note.hh"
#include "store/base/version.hh"
#include "tests/integration/daemon/update/guests_fixture.hh"
#include "tests/support/crash_point_tracer.hh"
#include "tests/support/crash_points.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/history/git_tool.hh"
#include "tests/support/store_dump.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using preserved::CrashPointTracer;
using support::required_env;
using testing::HasSubstr;
using testing::Not;

/// The installed programs, which are initially those of 0.6.0.
class Installation {
 protected:
  Installation() { install(old_build_); }

  /// Replaces the programs by renaming new files over them, as a package manager does.
  void install(const std::string& build) const {
    for (const char* suffix : {"", "-history"}) {
      fs::copy_file(build + "/daemon/vxenstored" + suffix, program_ + ".new");
      fs::rename(program_ + ".new", program_ + suffix);
    }
  }
  static bool runs_installed_program(pid_t pid) {
    std::error_code error;
    const std::string path = fs::read_symlink(fmt::format("/proc/{}/exe", pid), error);
    return !error && !path.ends_with(" (deleted)");
  }
  static auto formats_of(const std::string& build) {
    const Descriptor file(::open((build + "/daemon/vxenstored").c_str(), O_RDONLY | O_CLOEXEC));
    const auto note = process::read_elf_note(file.get()).value();
    return std::pair(note.state_format, note.session_area);
  }

  const std::string old_build_ = required_env("VXS_OLD_BUILD_DIR");
  const std::string new_build_ = required_env("VXS_BUILD_DIR");
  const std::string config_ =
      required_env("VXS_SOURCE_DIR") + "/tests/integration/daemon/update/releases/0.6.0.toml";
  const support::TempDir dir_{support::scratch_parent()};
  const std::string program_ = dir_.path() + "/vxenstored";
  const std::string crash_file_ = dir_.path() + "/crash-at-start";
  const std::string hang_file_ = dir_.path() + "/hang-before-ready";
};

enum class Outcome { kSuccess, kFailureBeforeTakeover, kFailureBeforeReady };

/// Each test makes one update with the given outcome. TearDown() then continues with a crash, and
/// after a rollback with a successful update and another crash.
class Upgrade : public Installation,
                public LiveUpdateGuests,
                public testing::WithParamInterface<Outcome> {
 protected:
  static constexpr std::uint32_t kDeadDomid = 9;

  Upgrade()
      : LiveUpdateGuests(
            {.args = {"--config", config_},
             .env = {{"LD_PRELOAD", support::helper_path("libcrash_at_start.so") + ':' +
                                        support::helper_path("libhang_before_ready.so")},
                     {"CRASH_AT_START", crash_file_},
                     {"HANG_BEFORE_READY", hang_file_}},
             .program = program_}) {}

  void SetUp() override {
    ASSERT_THAT(status_value(dom0_, "version"), testing::StartsWith(kPreviousRelease));
    for (const std::uint32_t domid : {1U, 2U, 3U, kDeadDomid}) add_guest(domid);
    create("/tool/listed", zstrings({"n0", "r9", "r1"}));
    ASSERT_EQ(read(*guests_.at(kDeadDomid), "/tool/listed"), "");
    destroy({kDeadDomid});
    await_release(kDeadDomid);
    watch(watcher_, "/tool/events", std::string(1000, 't'));
    watch(kernel_, "/tool/events", "kernel");
    expect_history_continues();
    vxs(new_build_, "status");
    install(new_build_);
  }
  void TearDown() override {
    const auto crash = [this] { kill_daemon(); };
    if (!HasFailure()) expect_transparent(crash);
    if (!HasFailure() && !is_updated_) {
      expect_transparent([this] { update_with(Outcome::kSuccess); });
      expect_transparent(crash);
    }
    if (!HasFailure()) {
      EXPECT_EQ(read(add_guest(kDeadDomid), "/tool/listed"), "EACCES");
      EXPECT_EQ(read(*guests_.at(1), "/tool/listed"), "");
    }
    LiveUpdateGuests::TearDown();
  }

  void create(const std::string& path, const std::string& permissions) {
    ASSERT_EQ(write(dom0_, path, ""), "");
    ASSERT_EQ(dom0_.call(support::kSetPerms, zstrings({path}) + permissions).error(), "");
  }
  static void watch(FrameClient& client, const std::string& path, const std::string& token) {
    ASSERT_EQ(client.call(support::kWatch, zstrings({path, token})).error(), "");
    (void)client.drain();
  }
  void destroy(const std::vector<std::uint32_t>& domids) {
    for (const std::uint32_t domid : domids) guests_.erase(domid);
    machine_.destroy(domids);
  }
  void await_release(std::uint32_t domid) {
    ASSERT_TRUE(machine_.wait_until_gone(domid));
    ASSERT_TRUE(eventually([&] {
      return dom0_.call(support::kIsDomainIntroduced, zstrings({std::to_string(domid)})).payload ==
             zstrings({"F"});
    }));
  }

  /// Stops the main thread of 0.6.0 at a crash point, until the result is destroyed.
  CrashPointTracer stop_at(const std::string& point) const {
    return {daemon(), daemon_binary(),
            preserved::read_crash_points(old_build_ + "/daemon/vxenstored").at(point),
            CrashPointTracer::Mode::kStopProcess};
  }
  void request_update() {
    requester_.send({.type = support::kControl, .payload = zstrings({"live-update", "-s"})});
  }
  /// Updates to this build. `request` must call request_update().
  void update_with(Outcome outcome, const std::function<void()>& request = {}) {
    ASSERT_EQ(requester_.call(support::kControl, zstrings({"live-update", "-f", program_})).payload,
              zstrings({"OK"}));
    if (outcome == Outcome::kFailureBeforeTakeover) std::ofstream(crash_file_) << "trial-marked";
    if (outcome == Outcome::kFailureBeforeReady) std::ofstream{hang_file_};
    request ? request() : request_update();
    if (outcome == Outcome::kFailureBeforeReady) {
      ASSERT_TRUE(
          eventually([&] { return supervisor.output().find(hang_file_) != std::string::npos; }));
      for (const pid_t pid : support::members_of(supervisor.supervisor_pid()))
        support::yield_to(pid);
      fs::remove(hang_file_);
      kill_daemon();
    }
    // If a format has a new version, the update has already succeeded at the takeover.
    is_updated_ =
        outcome == Outcome::kSuccess || (outcome == Outcome::kFailureBeforeReady &&
                                         formats_of(old_build_) != formats_of(new_build_));
    expects_reexec_ = outcome == Outcome::kSuccess;
    const std::string reply = requester_.reply().payload;
    EXPECT_THAT(reply, HasSubstr(is_updated_ ? "OK" : "the new binary was killed by signal"));
  }

  /// Runs `interruption` while each kind of client has work in flight, and checks that they all
  /// continue. The interruption may change only the nodes outside `stable_root`.
  void expect_transparent(const std::function<void()>& interruption,
                          const std::string& stable_root = "/") {
    const std::string name = fmt::format("round{}", ++rounds_);
    SCOPED_TRACE(name);
    ASSERT_NO_FATAL_FAILURE(start_in_flight(name));
    const std::uint32_t merging = start_tx(dom0_);
    const std::uint32_t conflicting = start_tx(dom0_);
    ASSERT_EQ(write(dom0_, "/tool/merged", name, merging), "");
    ASSERT_EQ(write(dom0_, "/tool/copy", read(dom0_, "/tool/input", conflicting), conflicting), "");
    ASSERT_EQ(write(dom0_, "/tool/input", name), "");
    std::set<std::string> unread;  // more than a socket's buffer holds
    for (int i = 0; i < 400; ++i) {
      ASSERT_EQ(write(dom0_, *unread.insert(fmt::format("/tool/events/{}", i)).first, name), "");
    }
    write_marker();
    const StoreDump before = dump_store(dom0_, stable_root);

    ASSERT_NO_FATAL_FAILURE(interruption());

    EXPECT_EQ(difference(before, dump_store(dom0_, stable_root)), "");
    for (FrameClient* client : std::initializer_list<FrameClient*>{&watcher_, &kernel_}) {
      std::set<std::string> paths;
      for (const auto& event : client->drain()) paths.insert(event.path);
      EXPECT_EQ(paths, unread);
    }
    EXPECT_EQ(commit(dom0_, conflicting), "EAGAIN");
    EXPECT_EQ(commit(dom0_, merging), "");
    EXPECT_EQ(read(dom0_, "/tool/merged"), name);
    finish_in_flight();
    EXPECT_EQ(client().call(support::kGetQuota, zstrings({"nodes"})).payload, zstrings({"9000"}));
    EXPECT_EQ(dom0_.call(support::kControl, zstrings({"check"})).payload, zstrings({"OK"}));
    expect_history_continues();
    EXPECT_EQ(runs_installed_program(daemon()), is_updated_);
    EXPECT_EQ(runs_installed_program(supervisor.history_pid()), is_updated_);
    EXPECT_TRUE(eventually(
        [&] { return runs_installed_program(supervisor.supervisor_pid()) == expects_reexec_; }));
  }

 private:
  void write_marker() {
    ASSERT_EQ(write(dom0_, "/tool/marker", fmt::format("marker-{}.", ++markers_)), "");
  }
  std::string git(const std::string& arguments) const {
    return history_test::git_ok(supervisor.history_dir(), "-c safe.directory='*' " + arguments);
  }
  std::string vxs(const std::string& build, const std::string& arguments) const {
    const auto result =
        history_test::shell(fmt::format("XENSTORED_RUNDIR='{}' '{}/tools/vxs' --config '{}' {}",
                                        supervisor.dir(), build, config_, arguments));
    EXPECT_EQ(result.status, 0) << build << ": vxs " << arguments << '\n' << result.text;
    return result.text;
  }
  void expect_history_continues() {
    ASSERT_EQ(write(dom0_, "/tool/private", fmt::format("confidential{}", markers_)), "");
    write_marker();
    ASSERT_TRUE(eventually([&] { return status_value(dom0_, "history-lag-records") == "0"; }));
    EXPECT_EQ(status_value(dom0_, "history-state"), "ok");
    EXPECT_THAT(git("rev-list --all"), HasSubstr(last_commit_));
    last_commit_ = git("rev-parse main");
    EXPECT_EQ(git("log --all --grep='^gap: ' --format=%s"), "");
    for (const std::string& build : {new_build_, old_build_}) {
      vxs(build, "fsck");
      const std::string log = vxs(build, "log /tool/marker");
      for (int i = 1; i <= markers_; ++i) EXPECT_THAT(log, HasSubstr(fmt::format("marker-{}.", i)));
      EXPECT_THAT(vxs(build, "log /tool/private"), Not(HasSubstr("confidential")));
      if (is_updated_) break;
    }
  }

  WireClient requester_ = client();
  WireClient watcher_ = client();
  FakeGuest kernel_{machine_.machine(), 0};
  bool is_updated_ = false;
  bool expects_reexec_ = false;
  int rounds_ = 0;
  int markers_ = 0;
  std::string last_commit_;
};

INSTANTIATE_TEST_SUITE_P(
    , Upgrade,
    testing::Values(Outcome::kSuccess, Outcome::kFailureBeforeTakeover,
                    Outcome::kFailureBeforeReady),
    [](const auto& test) {
      return (std::array{"Success", "FailureBeforeTakeover", "FailureBeforeReady"})[test.index];
    });

TEST_P(Upgrade, IsTransparentToClients) {
  expect_transparent([&] { update_with(GetParam()); });
}

TEST_P(Upgrade, DeliversDeferredEvents) {
  constexpr std::size_t kPaths = 500;
  FakeGuest& writer = add_guest(4);
  FakeGuest& watcher = add_guest(5);
  create("/shared", zstrings({"b0"}));
  for (int i = 0; i < 500; ++i) watch(writer, "/shared", std::to_string(i));
  for (std::size_t i = 0; i < kPaths; ++i) watch(watcher, fmt::format("/shared/{}", i), "t");
  const auto during_commit = [&] {
    const std::uint32_t tx = start_tx(writer);
    for (std::size_t i = 0; i < kPaths; ++i)
      ASSERT_EQ(write(writer, fmt::format("/shared/{}", i), "v", tx), "");
    auto stop = stop_at("journal-frame-published");
    writer.send({.type = support::kTransactionEnd, .tx_id = tx, .payload = zstrings({"T"})});
    ASSERT_TRUE(eventually([&] { return stop.reached(); }));
    request_update();
  };
  expect_transparent([&] { update_with(GetParam(), during_commit); }, "/tool");

  EXPECT_EQ(writer.reply().payload, zstrings({"OK"}));
  std::set<std::string> tokens;
  for (const auto& event : writer.drain()) tokens.insert(event.token);
  EXPECT_EQ(tokens.size(), 500U);
  std::set<std::string> paths;
  for (const auto& event : watcher.drain()) paths.insert(event.path);
  EXPECT_EQ(paths.size(), kPaths);
  for (const auto& path : paths) ASSERT_EQ(read(dom0_, path), "v");
}

// Each step of the clean-up removes only 32 KiB of one domain's paths, so long names prolong it.
TEST_P(Upgrade, CompletesUnfinishedCleanUp) {
  constexpr std::size_t kNodes = 1200, kOwnedNodes = 160;
  std::vector<std::uint32_t> domids(20);
  std::iota(domids.begin(), domids.end(), 20U);
  std::string permissions = zstrings({"n0", "r1"});
  for (const std::uint32_t domid : domids) {
    add_guest(domid);
    permissions += zstrings({fmt::format("r{}", domid)});
    for (std::size_t i = 0; i < kOwnedNodes; ++i)
      create(fmt::format("/owned/{}/{:02000}", domid, i), zstrings({fmt::format("n{}", domid)}));
  }
  create("/shared", permissions);
  for (std::size_t i = 0; i < kNodes; ++i)
    ASSERT_EQ(write(dom0_, fmt::format("/shared/{}", i), ""), "");
  WireClient toolstack = client();
  ASSERT_EQ(toolstack.call(support::kWatch, zstrings({"@releaseDomain", "t", "1"})).error(), "");
  watch(toolstack, "/local/domain", "t");

  std::set<std::string> events;
  const auto during_clean_up = [&] {
    {
      auto stop = stop_at("journal-frame-published");
      destroy(domids);
      ASSERT_TRUE(eventually([&] { return stop.reached(); }));
      request_update();
      // The daemon needs the supervisor to open the new program, so it waits for the next tracer.
      support::stop_process(supervisor.supervisor_pid());
    }
    auto stop = stop_at("update-marker-stored");
    supervisor.resume_supervisor();
    ASSERT_TRUE(eventually([&] { return stop.reached(); }));
    while (const auto event = toolstack.receive(0ms)) events.insert(event->payload.c_str());
    std::printf("  %zu of %zu events before the update\n", events.size(), 2 * domids.size());
    EXPECT_LT(events.size(), 2 * domids.size()) << "the clean-up has ended before the update";
  };
  expect_transparent([&] { update_with(GetParam(), during_clean_up); }, "/tool");

  for (const std::uint32_t domid : domids) {
    await_release(domid);
    const std::string home = fmt::format("/local/domain/{}", domid);
    EXPECT_EQ(read(dom0_, home), "ENOENT");
    for (const auto& event : toolstack.drain()) events.insert(event.path);
    EXPECT_THAT(events, testing::IsSupersetOf({home, fmt::format("@releaseDomain/{}", domid)}));
  }
  EXPECT_EQ(read(add_guest(domids.back()), "/shared/0"), "EACCES");
  EXPECT_EQ(dump_store(dom0_, "/owned").size(), domids.size() + 1);
  const StoreDump shared = dump_store(dom0_, "/shared");
  EXPECT_EQ(shared.size(), kNodes + 1);
  for (const auto& [path, node] : shared) ASSERT_EQ(node.perms, zstrings({"n0", "r1"})) << path;
}

}  // namespace
}  // namespace vxs::test
