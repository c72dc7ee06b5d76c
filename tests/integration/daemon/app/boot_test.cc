// A Xen host gets its Xenstore despite an invalid configuration, a hung state directory or an
// entropy pool that is not ready.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <seccomp.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/random.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/client/status.hh"
#include "store/base/descriptor.hh"
#include "store/base/random.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::boot_test {
namespace {

using namespace support;
using testing::HasSubstr;
using testing::Not;
namespace fs = std::filesystem;

// VxenstoredProcess is unsuitable, because its options override the directories in the file.
class Boot : public testing::Test {
 protected:
  Boot() { configure(""); }
  ~Boot() override {
    expect_no_crash(contents(path("log")));
    if (HasFailure()) std::printf("daemon log:\n%s\n", contents(path("log")).c_str());
  }

  [[nodiscard]] std::string path(const std::string& name) const { return dir_.path() + '/' + name; }
  [[nodiscard]] std::string setting(const std::string& key, const std::string& name) const {
    return key + " = '" + path(name) + "'\n";
  }
  void configure(const std::string& text) const { std::ofstream(path("config.toml")) << text; }
  [[nodiscard]] Command command(const std::vector<std::string>& args) const {
    Command command{.argv = {program_, "-N", "--xen", "on", "--backoff-max", "20ms", "--config",
                             path("config.toml")},
                    .env = {{"XENSTORED_RUNDIR", path("run")}},
                    .unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"},
                    .output = path("log")};
    command.argv.insert(command.argv.end(), args.begin(), args.end());
    command.is_group = true;
    // The tests decide when the state directory hangs. A stalled sync would be a second hang.
    command.unset.emplace_back("SLOW_DISK");
    if (fs::exists(path("boot-id"))) {
      command.env["LD_PRELOAD"] = helper_path("libother_boot.so");
      command.env["FAKE_BOOT_ID_FILE"] = path("boot-id");
    }
    preload_fakexen(machine_->dir(), command);
    return command;
  }
  [[nodiscard]] int exit_code(const std::vector<std::string>& args = {}) const {
    return ChildProcess(command(args)).wait(kDefaultTimeout).value_or(-1) >> 8;
  }
  // Kills the processes of an earlier start.
  void start(const std::vector<std::string>& args = {}) {
    if (process_) process_->kill9();
    process_.emplace(command(args));
    wait_for_daemon_ready(*process_, path("run/socket"), path("log"), kDefaultTimeout);
    client_.emplace(path("run/socket"));
  }
  // Leaves a history whose sequence numbers are higher than those of a new store.
  void run_previous_boot(const std::string& configuration = "") {
    configure(configuration);
    std::ofstream(path("boot-id")) << "previous-boot\n";
    start();
    for (int i = 0; i < 200; ++i) write_or_throw(*client_, "/previous", std::to_string(i));
    ASSERT_TRUE(history_catches_up());
    process_->signal(SIGTERM);
    ASSERT_EQ(process_->wait(kDefaultTimeout), 0);
    fs::rename(path("run/.vxenstored"), path("old-runtime"));
    fs::remove(path("boot-id"));
    machine_.emplace();
  }
  void crash() {
    const auto pid = status().pid.value();
    ASSERT_EQ(::kill(static_cast<pid_t>(pid), SIGKILL), 0);
    ASSERT_TRUE(eventually([&] { return status().pid != pid; }));
  }
  void repair(const std::string& configuration) {
    configure(configuration);
    process_->signal(SIGHUP);
    ASSERT_TRUE(history_catches_up());
    EXPECT_EQ(status().config_error, std::nullopt);
  }
  std::string control(std::initializer_list<std::string_view> args) {
    return client_->call(kControl, zstrings(args)).payload;
  }
  std::string live_update() {
    control({"live-update", "-f", program_});
    return control({"live-update", "-s"});
  }
  client::Status status() { return client::parse_status(control({"vxs-status"})); }
  [[nodiscard]] bool history_catches_up() {
    return eventually([&] {
      const client::Status now = status();
      return now.history_seq > 0U && now.history_lag_records == 0U;
    });
  }
  [[nodiscard]] test::VxsResult vxs(std::vector<std::string> args) const {
    args.insert(args.begin(), {"--config", path("config.toml")});
    return test::run_vxs(args, {{"XENSTORED_RUNDIR", path("run")}, {"XENSTORED_PATH", ""}});
  }
  [[nodiscard]] std::map<std::string, std::string> history_files() const {
    std::map<std::string, std::string> files;
    for (const auto& entry : fs::recursive_directory_iterator(path("run/state/history.git"))) {
      if (entry.is_regular_file()) files[entry.path()] = contents(entry.path());
    }
    return files;
  }

  // Checks that a guest keeps its watch and transaction while `resume` makes the history continue.
  void expect_seamless(const std::function<void()>& resume) {
    machine_->create_domain(1);
    FakeGuest guest(machine_->machine(), 1);
    ASSERT_EQ(create_domain_path(*client_, 1), "");
    ASSERT_EQ(client_->call(kIntroduce, guest.introduce_payload()).error(), "");
    ASSERT_EQ(guest.call(kWatch, zstrings({"data", "token"})).error(), "");
    const auto transaction = begin(guest);
    ASSERT_EQ(write(guest, "data", "from-guest", transaction), "");
    guest.drain();
    resume();
    crash();
    EXPECT_EQ(end(guest, transaction), "");
    EXPECT_THAT(guest.drain(), testing::Contains(Event{"data", "token"}));
    ASSERT_TRUE(history_catches_up());
    EXPECT_THAT(vxs({"log", "/local/domain/1/data"}).out, HasSubstr("from-guest"));
    EXPECT_THAT(vxs({"log", "/previous"}).out, HasSubstr("199"));
    EXPECT_EQ(read(*client_, "/previous"), "ENOENT");
    EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
  }

  const std::string program_ = required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
  TempDir dir_{"/dev/shm"};
  std::optional<FakeMachine> machine_{std::in_place};
  std::optional<ChildProcess> process_;
  std::optional<WireClient> client_;
};

// --- Invalid files -----------------------------------------------------------------

TEST_F(Boot, InvalidFileLeavesHistoryUntouchedUntilItIsRepaired) {
  run_previous_boot();
  const auto files = history_files();
  // A valid file with this storage would move the history aside.
  configure("[history]\nmax_age = '30d'\nstorage = 'memory'\n[quota]\nwatches = 77\n");
  start();
  write_or_throw(*client_, "/now", "1");
  for (int round = 0; round < 4; ++round) {
    if (round == 1) crash();
    if (round == 2) start();
    if (round == 3) process_->signal(SIGHUP);
    EXPECT_EQ(read(*client_, "/now"), "1");
    EXPECT_THAT(control({"quota"}), HasSubstr("77"));
    EXPECT_EQ(status().history_state, client::HistoryState::kUnavailable);
    const auto report = vxs({"status"});
    EXPECT_EQ(report.exit_code, 1);
    EXPECT_THAT(report.out, HasSubstr("'history.max_age'"));
  }
  EXPECT_TRUE(history_files() == files);
  expect_seamless([&] { repair("[quota]\nwatches = 88\n"); });
  EXPECT_THAT(vxs({"quota", "1"}).out, HasSubstr("88"));
}

TEST_F(Boot, EarlyRepairLeavesNoGapAndAppliesRedaction) {
  run_previous_boot();
  const auto files = history_files();
  configure("[history]\nredact = ['/secret'\n");
  start();
  write_or_throw(*client_, "/secret", "hunter2");
  configure("[history]\nredact = ['/secret']\n");
  EXPECT_THAT(vxs({"status", "--json"}).out, HasSubstr("config-invalid")) << "not reloaded yet";
  EXPECT_TRUE(history_files() == files);
  repair(contents(path("config.toml")));
  EXPECT_THAT(vxs({"log"}).out,
              AllOf(HasSubstr("/secret"), Not(HasSubstr("hunter2")), Not(HasSubstr("gap"))));
  EXPECT_EQ(vxs({"status"}).exit_code, 0);
}

TEST_F(Boot, RepairedStateDirectoryAppliesOnce) {
  run_previous_boot(setting("state-dir", "state"));
  configure(setting("state_dir", "state"));
  start();
  expect_seamless([&] { repair(setting("state-dir", "state")); });
  EXPECT_FALSE(fs::exists(path("run/state/history.git")));
  configure(setting("state-dir", "next-boot"));
  crash();
  EXPECT_EQ(status().state_dir, path("state"));
}

TEST_F(Boot, InvalidFileStillRestoresFromHistory) {
  run_previous_boot();
  configure("typo\non-reboot = 'restore'\n");
  start();
  EXPECT_EQ(read(*client_, "/previous"), "199");
}

TEST_F(Boot, ServesDespiteImpossiblePathsOrMissingFile) {
  configure(setting("journal-dir", "config.toml/journal") + setting("pid-file", "."));
  start();
  crash();
  EXPECT_THAT(status().config_error.value_or(""), HasSubstr("journal-dir"));
  fs::remove(path("config.toml"));
  start();
  EXPECT_THAT(status().config_error.value_or(""), HasSubstr("cannot read"));
}

TEST_F(Boot, UnusablePathFailsTheCheckButNotTheBoot) {
  fs::create_symlink("unmounted/disk", path("link"));
  for (const std::string& text : std::vector<std::string>{
           setting("journal-dir", "link/journal"), "journal-dir = '/proc/journal'",
           "journal-dir = '/proc/sys'", "pid-file = '/proc/pid'"}) {
    SCOPED_TRACE(text);
    configure(text);
    EXPECT_EQ(exit_code({"--check-config"}), 1);
    start();
    EXPECT_NE(status().config_error, std::nullopt);
    process_->kill9();
    fs::remove_all(path("run"));
  }
}

TEST_F(Boot, FaultDoesNotHideStoreOfThisBoot) {
  configure(setting("journal-dir", "journal"));
  start();
  write_or_throw(*client_, "/now", "1");
  configure(setting("journal_dir", "journal"));
  start();
  EXPECT_EQ(read(*client_, "/now"), "1");

  process_->kill9();
  ASSERT_TRUE(fs::remove(path("run/.vxenstored/socket.configuration")));
  EXPECT_EQ(exit_code(), 1) << "the journal's location is unknown";
}

TEST_F(Boot, FaultDoesNotHideDirectoriesThatWereMovedOffline) {
  start();
  write_or_throw(*client_, "/now", "1");
  process_->signal(SIGTERM);
  ASSERT_EQ(process_->wait(kDefaultTimeout), 0);
  fs::rename(path("run/state"), path("state"));
  const std::string moved = setting("state-dir", "state");
  configure(moved + "typo");
  start();
  repair(moved);
  EXPECT_EQ(status().state_dir, path("state"));

  process_->kill9();
  fs::rename(path("run/.vxenstored/journal"), path("journal"));
  configure(moved + setting("journal-dir", "journal") + "typo");
  start();
  EXPECT_EQ(read(*client_, "/now"), "1");
}

TEST_F(Boot, RepairDoesNotHideStoreOfThisBoot) {
  configure(setting("journal_dir", "journal"));
  start();
  write_or_throw(*client_, "/now", "1");
  repair(setting("journal-dir", "journal"));
  EXPECT_THAT(live_update(), testing::StartsWith("OK"));
  for (int i = 0; i < 2; ++i) {
    start();
    EXPECT_EQ(read(*client_, "/now"), "1");
  }
}

TEST_F(Boot, EverythingElseRejectsInvalidFile) {
  configure("typo = 1\n");
  EXPECT_EQ(exit_code({"--check-config"}), 1);
  EXPECT_EQ(exit_code({"--live-update"}), 1);
  EXPECT_EQ(exit_code({"--xen", "off"}), 1);
  EXPECT_EQ(exit_code({"--xen", "auto", "--ha-store"}), 1);
  EXPECT_FALSE(fs::exists(path("run")));
  start();
  EXPECT_THAT(live_update(), HasSubstr("unknown key"));
  configure("typo = 1\nquota.watches = 77\n");
  process_->signal(SIGHUP);
  ASSERT_TRUE(
      eventually([&] { return contents(path("log")).find("reload failed") != std::string::npos; }));
  EXPECT_THAT(control({"quota"}), Not(HasSubstr("77")));
}

// --- The state directory and the entropy pool --------------------------------------

TEST_F(Boot, HistoryResumesWhenHungStateDirectoryResponds) {
  require_fuse();
  require_package("bindfs", "command -v bindfs");
  fs::create_directories(path("disk/state"));
  fs::create_directory(path("mount"));
  ChildProcess server({.argv = {"/usr/bin/bindfs", "-f", path("disk"), path("mount")},
                       .env = {},
                       .unset = {},
                       .output = path("bindfs.log")});
  ASSERT_TRUE(eventually([&] { return fs::exists(path("mount/state")); }));
  run_previous_boot(setting("state-dir", "mount/state"));
  // As after a shutdown with a full /run. It must not replace the store of the next boot.
  for (const auto& entry : fs::directory_iterator(path("old-runtime/journal"))) {
    if (entry.path().filename().string().starts_with("checkpoint"))
      fs::copy(entry, path("disk/state/shutdown"));
  }

  stop_process(server.pid());
  EXPECT_NO_THROW({
    start();
    write_or_throw(*client_, "/now", "1");
    crash();
    EXPECT_EQ(read(*client_, "/now"), "1");
    configure("");  // Only the daemon knows the directory now.
    EXPECT_THAT(vxs({"status", "--json"}).out, HasSubstr("mount/state does not respond"));
    configure(setting("state-dir", "mount/state"));
    expect_seamless([&] {
      server.signal(SIGCONT);
      EXPECT_TRUE(history_catches_up());
    });
  });
  server.signal(SIGCONT);
  process_->kill9();

  // A lock file that is not empty marks a journal whose end was lost with the supervisor's memory.
  std::ofstream(path("run/.vxenstored/journal/.lock")) << '1';
  stop_process(server.pid());
  EXPECT_EQ(exit_code(), 1) << "only the state directory can have the latest changes";
  EXPECT_THAT(contents(path("log")), HasSubstr("the journal is incomplete"));
  server.signal(SIGCONT);
  EXPECT_NO_THROW({
    start();
    EXPECT_EQ(read(*client_, "/now"), "1");
  });
  process_->kill9();
  ::umount2(path("mount").c_str(), MNT_DETACH);
}

// Makes getrandom() fail or block in this thread and its children, while the result stays open.
Descriptor withhold_entropy() {
  const std::unique_ptr<void, void (*)(scmp_filter_ctx)> filter(::seccomp_init(SCMP_ACT_ALLOW),
                                                                &::seccomp_release);
  // glibc 2.41 calls the vDSO, which sees that the real pool is ready, and requests a key without
  // flags. After EINTR it passes its caller's request to the kernel, whereas a library retries.
  constexpr scmp_datum_t kVdsoKeyBytes = 32;
  const auto add_rule = [&](std::uint32_t action, scmp_datum_t flags, scmp_compare size) {
    const std::array<scmp_arg_cmp, 2> conditions{
        {{1, size, kVdsoKeyBytes, 0}, {2, SCMP_CMP_MASKED_EQ, GRND_NONBLOCK, flags}}};
    return ::seccomp_rule_add_array(filter.get(), action, SCMP_SYS(getrandom), conditions.size(),
                                    conditions.data()) == 0;
  };
  const bool is_loaded = add_rule(SCMP_ACT_ERRNO(EAGAIN), GRND_NONBLOCK, SCMP_CMP_EQ) &&
                         add_rule(SCMP_ACT_ERRNO(EAGAIN), GRND_NONBLOCK, SCMP_CMP_NE) &&
                         add_rule(SCMP_ACT_ERRNO(EINTR), 0, SCMP_CMP_EQ) &&
                         add_rule(SCMP_ACT_NOTIFY, 0, SCMP_CMP_NE) &&
                         ::seccomp_load(filter.get()) == 0;
  return Descriptor(is_loaded ? ::seccomp_notify_fd(filter.get()) : -1);
}

// Restoring the tree makes the start depend on libgit2 and its libraries.
TEST_F(Boot, NothingWaitsForEntropy) {
  run_previous_boot();
  std::async(std::launch::async, [&] {
    const Descriptor listener = withhold_entropy();
    if (!listener) GTEST_SKIP() << "requires seccomp notifications";
    ASSERT_TRUE(is_entropy_pending());
    EXPECT_NE(random_bits() >> 32U, random_bits() >> 32U);
    start({"--on-reboot", "restore"});
    crash();
    EXPECT_EQ(read(*client_, "/previous"), "199");
    EXPECT_TRUE(history_catches_up());
    EXPECT_THAT(vxs({"status"}).out, AllOf(HasSubstr("journal"), Not(HasSubstr("not respond"))));
    EXPECT_THAT(vxs({"log", "/previous"}).out, HasSubstr("199"));
    process_->kill9();
  }).get();
}

}  // namespace
}  // namespace vxs::boot_test
