// Runs Debian's Xen init script and the packaged daemons as they are run at boot and during a
// package upgrade. Only the paths in the script are modified. IDs in test names refer to
// docs/internals/conformance.md.
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>

#include "tests/integration/conformance/fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/processes.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/xen_program.hh"

namespace vxs::conformance {
namespace {

namespace fs = std::filesystem;

constexpr const char* kScript = "/etc/init.d/xen";
constexpr const char* kHelpers = "/usr/lib/xen-common/bin";

// A replacement for choom(1). A container may not be allowed to lower the OOM score, in which case
// the real choom would not run the command.
constexpr const char* kChoom =
    "#!/bin/sh\n"
    "shift 2\n"
    "exec /usr/bin/choom -n \"$(cat /proc/self/oom_score_adj)\" \"$@\"\n";

using support::contents;

class DebianHost : public ::testing::Test {
 protected:
  DebianHost() {
    support::require_installed_xen_utils();
    // xenconsoled runs only as root, which may be the root of a user namespace.
    if (::geteuid() != 0) support::require_mount_namespace();
    // Become a subreaper, so that this process can reap the daemons that the script starts in the
    // background.
    (void)::prctl(PR_SET_CHILD_SUBREAPER, 1);
    write("sys/hypervisor/type", "xen\n");
    write("sys/hypervisor/version/major", "4\n");
    // Derive the minor version from the installation directory, e.g. xen-4.17.
    const fs::path install_dir =
        fs::path(support::xen_program("xenstored")).parent_path().parent_path();
    write("sys/hypervisor/version/minor", install_dir.extension().string().substr(1) + "\n");
    write("proc/xen/capabilities", "control_d\n");
    write("etc/default/xen", "XENSTORED=" + program_ + "\n");
    for (const char* directory : {"run/xen", "run/xenstored/lib", "run/xenstored/log"}) {
      fs::create_directories(host_path(directory));
    }
    install(kScript, "init");
    for (const std::string name : {"xen-version", "xen-dir"}) {
      install(std::string(kHelpers) + "/" + name, "bin/" + name);
    }
    write("bin/choom", kChoom);
    fs::permissions(host_path("bin/choom"), fs::perms::owner_all);
  }

  ~DebianHost() override {
    for (const pid_t pid : {find_pid("xenstore"), find_pid("xenconsoled")}) {
      if (pid > 0) ::kill(pid, SIGTERM);
    }
    support::eventually([] { return ::waitpid(-1, nullptr, WNOHANG) < 0; });
    (void)::prctl(PR_SET_CHILD_SUBREAPER, 0);
  }

  [[nodiscard]] std::string host_path(const std::string& name) const {
    return dir_.path() + "/" + name;
  }
  [[nodiscard]] std::string socket() const { return host_path("run/xenstored/socket"); }

  /// Runs the init script and returns its exit status, or -1 if it was killed or timed out.
  int run(const std::string& action) {
    support::Command command{.argv = {host_path("init"), action},
                             .env = {{"XENSTORED_RUNDIR", host_path("run/xenstored")},
                                     {"FAKEXEN_RUNDIR", host_path("run/xenstored")}},
                             .unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"},
                             .output = host_path("output")};
    support::preload_fakexen(machine_.dir(), command);
    const pid_t console = find_pid("xenconsoled");
    support::ChildProcess script(command);
    std::optional<int> status;
    for (int i = 0; i < 12'000 && !status; ++i) {
      // Reap xenconsoled. The script waits for it to disappear and would hang on a zombie.
      if (console != 0) (void)::waitpid(console, nullptr, WNOHANG);
      status = script.wait(std::chrono::milliseconds(10));
    }
    return status && WIFEXITED(*status) ? WEXITSTATUS(*status) : -1;
  }
  [[nodiscard]] std::string output() const { return contents(host_path("output")); }

  /// Returns the PID of the named daemon, or 0 if it is not running.
  [[nodiscard]] pid_t find_pid(const std::string& daemon) const {
    const std::string text = contents(host_path("run/" + daemon + ".pid"));
    const pid_t pid = text.empty() ? 0 : std::stoi(text);
    while (::waitpid(-1, nullptr, WNOHANG) > 0) {
    }
    return pid > 0 && ::kill(pid, 0) == 0 ? pid : 0;
  }

  /// Polls for xenconsoled, which writes its PID file after the script has exited.
  [[nodiscard]] bool wait_for_xenconsoled() const {
    return support::eventually([this] { return find_pid("xenconsoled") != 0; });
  }

  const std::string program_ = support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";

 private:
  void write(const std::string& name, const std::string& text) const {
    fs::create_directories(fs::path(host_path(name)).parent_path());
    std::ofstream(host_path(name)) << text;
  }

  /// Copies a packaged script into the test directory and redirects its host paths there.
  void install(const std::string& from, const std::string& name) const {
    std::string text = contents(from);
    const std::pair<std::string, std::string> paths[] = {
        {"/sys/hypervisor", host_path("sys/hypervisor")},
        {"/proc/xen", host_path("proc/xen")},
        {"/run/", host_path("run/")},
        {"/etc/default/xen", host_path("etc/default/xen")},
        {kHelpers, host_path("bin")},
        {"/usr/libexec/xen-qemu", host_path("missing/qemu")},  // needs a real hypervisor
        {"/usr/bin/choom", host_path("bin/choom")}};
    for (const auto& [path, replacement] : paths) {
      for (auto pos = text.find(path); pos != std::string::npos;
           pos = text.find(path, pos + replacement.size())) {
        text.replace(pos, path.size(), replacement);
      }
    }
    write(name, text);
    fs::permissions(host_path(name), fs::perms::owner_all);
  }

  support::TempDir dir_{support::scratch_parent()};
  support::FakeMachine machine_;
};

// During an upgrade, xen-utils stops the script's daemons, replaces its files and starts the
// daemons again. The script recognises only the packaged binaries as a running xenstored, so it
// starts vxenstored a second time. That start must succeed without replacing the running daemon.
TEST_F(DebianHost, Bug_I7_AllDaemonsRunAfterXenPackageUpgrade) {
  ASSERT_EQ(run("start"), 0) << output();
  const pid_t xenstored = find_pid("xenstore");
  ASSERT_NE(xenstored, 0);
  ASSERT_TRUE(wait_for_xenconsoled()) << output();
  Client client(socket());
  ASSERT_EQ(client.read("/local/domain/0/name"), "Domain-0");

  ASSERT_EQ(run("stop"), 0) << output();
  ASSERT_EQ(find_pid("xenconsoled"), 0);
  EXPECT_EQ(run("start"), 0) << output();
  EXPECT_TRUE(wait_for_xenconsoled()) << output();
  EXPECT_EQ(find_pid("xenstore"), xenstored) << "the daemon was replaced";
  EXPECT_EQ(client.read("/local/domain/0/domid"), "0") << "the client must stay connected";
}

// `sos report` dumps the store only if `pidof xenstored` prints exactly one PID.
TEST_F(DebianHost, Bug_I8_PidofXenstoredFindsExactlyOneProcess) {
  ASSERT_EQ(run("start"), 0) << output();
  const pid_t supervisor = find_pid("xenstore");
  const pid_t daemon = support::daemon_of(supervisor);
  ASSERT_GT(daemon, 0);
  support::ChildProcess pidof(
      {.argv = {"/bin/pidof", "xenstored"}, .env = {}, .unset = {}, .output = host_path("pids")});
  ASSERT_EQ(pidof.wait(support::kDefaultTimeout), 0) << "pidof found no process";
  std::istringstream pids(contents(host_path("pids")));
  int matches = 0;
  for (pid_t pid = 0; pids >> pid;) matches += pid == supervisor || pid == daemon ? 1 : 0;
  EXPECT_EQ(matches, 1) << contents(host_path("pids"));
}

}  // namespace
}  // namespace vxs::conformance
