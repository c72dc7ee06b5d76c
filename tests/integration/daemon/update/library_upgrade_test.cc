// A library upgrade removes a soname that the running version needs.
//
// The tests install copies of the programs that need libproxy.so.N instead of libgcc_s.so.1.
// That name is a symbolic link in LD_LIBRARY_PATH, so removing it makes the dynamic loader fail.
#include <dlfcn.h>
#include <gmock/gmock.h>
#include <link.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <stdexcept>

#include "daemon/confinement/confinement.hh"
#include "daemon/process/crash_record.hh"
#include "tests/integration/daemon/update/update_fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/status_field.hh"

namespace vxs::test {
namespace {

using namespace std::string_literals;
using testing::HasSubstr;
using testing::Not;

class LibraryUpgrade : public testing::Test {
 protected:
  // Both programs need this library in every build. Its name is as long as soname().
  static constexpr const char* kRealLibrary = "libgcc_s.so.1";
  // The last digits of the sonames.
  static constexpr char kDaemonLibrary = '1', kHistoryLibrary = '2', kNewLibrary = '3';
  // The first digits of the versions.
  static constexpr char kOldVersion = '8', kNewVersion = '9';

  void SetUp() override {
    for (const char library : {kDaemonLibrary, kHistoryLibrary, kNewLibrary}) add_library(library);
    install("vxenstored", program("vxenstored", kOldVersion, kDaemonLibrary));
    install("vxenstored-history", program("vxenstored-history", kOldVersion, kHistoryLibrary));
    install("config.toml", "");
    host_.emplace(support::VxenstoredOptions{.args = {"--config", path("config.toml")},
                                             .env = {{"LD_LIBRARY_PATH", installed_.path()}},
                                             .program = path("vxenstored")});
    client_.emplace(host_->socket_path());
    expect_service("/before");
  }
  void TearDown() override {
    if (HasFailure() && host_) std::printf("daemon log:\n%s\n", host_->output().c_str());
  }

  std::string path(const std::string& name) const { return installed_.path() + '/' + name; }
  static std::string soname(char library) { return "libproxy.so."s + library; }
  void remove_library(char library) const { std::filesystem::remove(path(soname(library))); }
  void add_library(char library) const {
    void* const handle = ::dlopen(kRealLibrary, RTLD_LAZY);
    link_map* map = nullptr;
    ASSERT_TRUE(handle != nullptr && ::dlinfo(handle, RTLD_DI_LINKMAP, &map) == 0);
    std::filesystem::create_symlink(map->l_name, path(soname(library)));
  }

  // Overwrites the start of each occurrence of `from`.
  static void patch(std::string& bytes, const std::string& from, const std::string& to) {
    std::size_t at = bytes.find(from);
    if (at == std::string::npos) throw std::runtime_error("the program lacks " + from);
    for (; at != std::string::npos; at = bytes.find(from, at + 1)) bytes.replace(at, to.size(), to);
  }
  static std::string program(const std::string& name, char version, char library) {
    std::string bytes =
        support::contents(support::required_env("VXS_BUILD_DIR") + "/daemon/" + name);
    const std::string note = "vxs-version\0"s;
    patch(bytes, &bytes.at(bytes.find(note) + note.size()) + "\0"s, {version});
    patch(bytes, kRealLibrary, soname(library));
    return bytes;
  }
  // Replaces a file as a package manager does.
  void install(const std::string& name, const std::string& bytes) const {
    std::ofstream(path("new")) << bytes;
    std::filesystem::permissions(path("new"), std::filesystem::perms{0755});
    std::filesystem::rename(path("new"), path(name));
  }
  void install_new_version() const {
    for (const char* name : {"vxenstored", "vxenstored-history"})
      install(name, program(name, kNewVersion, kNewLibrary));
  }

  std::string status(const std::string& field) {
    return support::status_field(client_->call(support::kControl, zstrings({"vxs-status"})).payload,
                                 field);
  }
  char daemon_version() { return status("version").at(0); }
  std::uint64_t crashes() const {
    const auto record =
        process::read_crash_record(process::crash_record_path(host_->socket_path()));
    return record ? record->total_crashes : 0;
  }
  bool logs(const std::string& text) const {
    return eventually(
        [&] { return support::contents(host_->output_path()).find(text) != text.npos; });
  }
  void request_planned_restart() const {
    install("config.toml", "log-dir = \"" + host_->dir() + "/other\"\n");
    ::kill(host_->supervisor_pid(), SIGHUP);
  }

  void expect_commit(const std::string& node) {
    EXPECT_TRUE(eventually(
        [&] { return status("history-lag-records") == "0" && status("history-state") == "ok"; }));
    EXPECT_THAT(run_vxs({"--repository", host_->history_dir(), "log", node}).out,
                HasSubstr("create " + node));
  }
  // Checks that the first connection still works, and that confined processes record its write.
  void expect_service(const std::string& node = "/after") {
    EXPECT_EQ(support::write(*client_, node, "1"), "");
    EXPECT_EQ(support::read(*client_, "/before"), "1");
    expect_commit(node);
    if (!confinement::kAvailable) return;
    EXPECT_THAT(status("confinement"), HasSubstr("seccomp"));
    EXPECT_EQ(status("history-confinement"), status("confinement"));
  }

  support::TempDir installed_;
  std::optional<support::VxenstoredProcess> host_;
  std::optional<WireClient> client_;
};

TEST_F(LibraryUpgrade, CrashRestartKeepsRunningVersionWhileItLoads) {
  install_new_version();
  host_->kill_daemon();
  expect_service();
  EXPECT_EQ(daemon_version(), kOldVersion);
  EXPECT_THAT(host_->output(), Not(HasSubstr("starting the installed")));
}

TEST_F(LibraryUpgrade, CrashRestartStartsInstalledVersion) {
  const std::uint32_t tx = support::begin(*client_);
  ASSERT_EQ(support::write(*client_, "/pending", "1", tx), "");
  install_new_version();
  remove_library(kDaemonLibrary);
  remove_library(kHistoryLibrary);
  host_->kill_daemon();
  EXPECT_EQ(support::end(*client_, tx), "");
  EXPECT_EQ(support::read(*client_, "/pending"), "1");
  expect_service();
  EXPECT_EQ(daemon_version(), kNewVersion);
  EXPECT_TRUE(logs("starting the installed " + path("vxenstored\n")));
  EXPECT_TRUE(logs("after a crash (signal 9)"));
  EXPECT_EQ(crashes(), 1U);
}

TEST_F(LibraryUpgrade, CrashRestartWaitsForUsableVersion) {
  remove_library(kDaemonLibrary);
  host_->kill_daemon();
  ASSERT_TRUE(logs("cannot restart the daemon: " + path("vxenstored") +
                   ": error while loading shared libraries: " + soname(kDaemonLibrary)));

  std::string older = program("vxenstored", kNewVersion, kNewLibrary);
  const std::string note = "vxenstored\0\0\1\0\0\0"s;  // ElfNote::state_format follows
  patch(older, note, note + '\0');
  install("vxenstored", older);
  ASSERT_TRUE(logs("the installed version cannot use its state"));

  remove_library(kNewLibrary);
  install_new_version();
  ASSERT_TRUE(logs("the installed version fails too"));

  add_library(kNewLibrary);
  expect_service();
  EXPECT_TRUE(logs("after a crash (signal 9)"));
  EXPECT_EQ(crashes(), 1U);
}

TEST_F(LibraryUpgrade, OldDaemonGetsInstalledHistoryProgram) {
  const pid_t daemon = host_->daemon_pid();
  install_new_version();
  remove_library(kHistoryLibrary);
  ::kill(host_->history_pid(), SIGKILL);
  expect_service();
  EXPECT_TRUE(logs("starting the installed " + path("vxenstored-history")));
  EXPECT_EQ(host_->daemon_pid(), daemon);

  host_->kill_daemon();
  expect_service("/restarted");
  EXPECT_EQ(daemon_version(), kOldVersion);
}

TEST_F(LibraryUpgrade, HistorySkipsNoRecordWhileItCannotBeLoaded) {
  remove_library(kHistoryLibrary);
  host_->kill_daemon();
  ASSERT_EQ(support::write(*client_, "/meanwhile", "1"), "");
  ASSERT_TRUE(logs("cannot write history: cannot load vxenstored-history"));
  EXPECT_EQ(status("history-state"), "failing");
  install_new_version();
  expect_commit("/meanwhile");
}

TEST_F(LibraryUpgrade, PlannedRestartStartsInstalledVersion) {
  install_new_version();
  remove_library(kDaemonLibrary);
  request_planned_restart();
  ASSERT_TRUE(logs("after a planned restart"));
  expect_service();
  EXPECT_EQ(daemon_version(), kNewVersion);
  EXPECT_EQ(crashes(), 0U);
}

TEST_F(LibraryUpgrade, DaemonDoesNotExitWithoutLoadableSuccessor) {
  const pid_t daemon = host_->daemon_pid();
  remove_library(kDaemonLibrary);
  request_planned_restart();
  EXPECT_TRUE(logs("to apply the new settings: the running version can no longer be loaded"));
  UpdateCommand update(host_->dir(), {path("vxenstored")});
  EXPECT_NE(update.wait(), 0);
  EXPECT_THAT(update.output(), HasSubstr(soname(kDaemonLibrary)));
  expect_service();
  EXPECT_EQ(host_->daemon_pid(), daemon);
}

TEST_F(LibraryUpgrade, LiveUpdateReplacesUnloadableVersion) {
  install_new_version();
  remove_library(kDaemonLibrary);
  remove_library(kHistoryLibrary);
  UpdateCommand update(host_->dir(), {path("vxenstored")});
  EXPECT_EQ(update.wait(), 0) << update.output();
  EXPECT_TRUE(logs("resuming after a supervisor re-exec"));
  expect_service();
  EXPECT_EQ(daemon_version(), kNewVersion);
}

TEST_F(LibraryUpgrade, Bug_LiveUpdateToRebuildReplacesHistoryProgram) {
  for (const char* name : {"vxenstored", "vxenstored-history"})
    install(name, program(name, kOldVersion, kNewLibrary));
  UpdateCommand update(host_->dir(), {path("vxenstored")});
  EXPECT_EQ(update.wait(), 0) << update.output();
  EXPECT_TRUE(logs("resuming after a supervisor re-exec"));
  expect_service();
  // Only the old history program needs this library.
  remove_library(kHistoryLibrary);
  ::kill(host_->history_pid(), SIGKILL);
  expect_service("/restarted");
  EXPECT_THAT(host_->output(), Not(HasSubstr("starting the installed")));
}

TEST_F(LibraryUpgrade, FailedUpdateRollsBackToInstalledVersion) {
  install("broken", program("vxenstored", kNewVersion, kDaemonLibrary));
  install_new_version();
  remove_library(kDaemonLibrary);
  UpdateCommand update(host_->dir(), {path("broken")});
  EXPECT_NE(update.wait(), 0);
  EXPECT_THAT(update.output(), HasSubstr("status 127. The installed version, "s + kNewVersion));
  expect_service();
  EXPECT_EQ(daemon_version(), kNewVersion);
}

}  // namespace
}  // namespace vxs::test
