// Checks that systemd/vxenstored.service has the settings that the supervisor relies on, and that
// all service units are sandboxed.
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <vector>

#include "daemon/supervisor/service_manager.hh"
#include "daemon/supervisor/supervisor.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::supervisor {
namespace {

const std::string kAnalyze = "/usr/bin/systemd-analyze";

std::string unit_directory() {
  const char* const source = std::getenv("VXS_SOURCE_DIR");
  return std::string(source ? source : ".") + "/systemd";
}

struct Analysis {
  bool passed = false;
  std::string output;
};

Analysis analyze(std::vector<std::string> arguments) {
  // systemd-analyze creates /run/systemd on a system that does not run systemd.
  if (::access("/run/systemd", F_OK) != 0 && ::access("/run", W_OK) != 0) {
    support::require_mount_namespace();
    EXPECT_EQ(::mount("none", "/run", "tmpfs", 0, nullptr), 0);
  }
  const support::TempDir dir;
  support::Command command;
  command.argv = std::move(arguments);
  command.argv.insert(command.argv.begin(), kAnalyze);
  command.output = dir.path() + "/output";
  support::ChildProcess process(command);
  const auto status = process.wait(support::kDefaultTimeout);
  return {.passed = status == 0, .output = support::contents(command.output)};
}

class Unit : public ::testing::Test {
 protected:
  void SetUp() override {
    std::ifstream file(unit_directory() + "/vxenstored.service");
    std::string section;
    for (std::string line; std::getline(file, line);) {
      text_ += line + '\n';
      if (line.starts_with('[')) section = line;
      const auto equals = line.find('=');
      if (line.starts_with('#') || equals == std::string::npos) continue;
      if (line.starts_with("Before=") || line.starts_with("ExecReload="))
        continue;  // These accumulate.
      EXPECT_TRUE(
          settings_[section].emplace(line.substr(0, equals), line.substr(equals + 1)).second)
          << line << " is a duplicate setting";
    }
  }
  [[nodiscard]] std::string service(const std::string& name) {
    return settings_["[Service]"][name];
  }
  [[nodiscard]] int number(const std::string& name) { return std::atoi(service(name).c_str()); }

  std::string text_;
  std::map<std::string, std::map<std::string, std::string>> settings_;
};

TEST_F(Unit, ConfiguresDescriptorStoreAndRestart) {
  EXPECT_EQ(service("Environment"), std::string(kManagedVariable) + "=1");
  // The store must hold every connection in the session area, plus a few other descriptors.
  EXPECT_GT(number("FileDescriptorStoreMax"), 49152);
  EXPECT_GE(number("LimitNOFILE"), number("FileDescriptorStoreMax"));
  EXPECT_EQ(service("Restart"), "on-abnormal") << "a failed first start must not be repeated";
  EXPECT_EQ(number("RestartForceExitStatus"), kRestartExitCode);
  EXPECT_EQ(number("SuccessExitStatus"), kRestartExitCode);
  EXPECT_EQ(settings_["[Unit]"]["StartLimitIntervalSec"], "0") << "systemd must keep retrying";
  // The remaining processes of a crashed supervisor must be killed before the next one starts.
  EXPECT_EQ(service("KillMode"), "mixed");
}

TEST_F(Unit, ConfiguresNotificationsAndWatchdog) {
  EXPECT_EQ(service("Type"), "notify");
  EXPECT_EQ(service("NotifyAccess"), "main");
  EXPECT_GE(number("WatchdogSec"), 10) << "a busy machine must not trigger the watchdog";
  EXPECT_EQ(service("ExecStart"), "/usr/lib/vxenstored/launch");
  const std::string script = support::contents(unit_directory() + "/launch");
  EXPECT_NE(script.find("\nexec $vxenstored "), std::string::npos);
  EXPECT_NE(script.find(" --no-fork "), std::string::npos);
}

TEST_F(Unit, PassesSystemdAnalyzeVerify) {
  if (::access(kAnalyze.c_str(), X_OK) != 0) support::missing_package("systemd");
  // systemd-analyze checks that the executables exist, so substitute one that does.
  for (std::size_t pos = 0; (pos = text_.find("/usr/lib/vxenstored", pos)) != std::string::npos;) {
    text_.replace(pos, text_.find_first_of(" \n", pos) - pos, "/bin/true");
  }
  const support::TempDir dir;
  const std::string unit = dir.path() + "/vxenstored.service";
  std::ofstream(unit) << text_;
  const Analysis analysis = analyze({"verify", "--man=no", unit});
  EXPECT_TRUE(analysis.passed) << analysis.output;
  EXPECT_EQ(analysis.output.find("vxenstored.service:"), std::string::npos) << analysis.output;
}

// systemd-analyze cannot see that a process changes user itself. This test therefore lists each
// unit's capabilities, and scores the rest of its sandbox.
TEST(Units, HaveLowSecurityExposure) {
  if (::access(kAnalyze.c_str(), X_OK) != 0) support::missing_package("systemd");
  const std::string change_user =
      "CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_KILL CAP_SETGID CAP_SETUID";
  std::map<std::string, std::string> capabilities{
      {"vxenstored", change_user + " CAP_SYS_RESOURCE"},
      {"vxenstored-archive", "CAP_DAC_READ_SEARCH CAP_SETGID CAP_SETUID"},
      {"vxenstored-exporter", "CAP_DAC_READ_SEARCH"},
      {"vxenstored-ha", change_user + " CAP_DAC_READ_SEARCH CAP_SETPCAP"},
      {"vxenstored-replicate", change_user + " CAP_DAC_READ_SEARCH CAP_SETPCAP"},
      {"vxenstored-web", "CAP_DAC_READ_SEARCH"}};
  const support::TempDir dir;
  std::size_t services = 0;
  for (const auto& unit : std::filesystem::directory_iterator(unit_directory())) {
    if (unit.path().extension() != ".service") continue;
    // This unit only loads kernel modules and mounts a file system, which no sandbox permits.
    if (unit.path().filename() == "vxenstored-xenfs.service") continue;
    ++services;
    const std::string key = "\nCapabilityBoundingSet=";
    const std::string& expected = capabilities[unit.path().stem()];
    std::string text = support::contents(unit.path());
    const std::size_t pos = text.find(key + expected + '\n');
    ASSERT_NE(pos, std::string::npos) << unit.path() << " has unexpected capabilities";
    const std::string copy = dir.path() / unit.path().filename();
    std::ofstream(copy) << text.erase(pos + key.size(), expected.size());
    const Analysis analysis =
        analyze({"security", "--offline=true", "--no-pager", "--threshold=20", copy});
    EXPECT_TRUE(analysis.passed) << unit.path() << " has an exposure level above 2.0\n"
                                 << analysis.output;
  }
  EXPECT_GE(services, 5U);
}

}  // namespace
}  // namespace vxs::supervisor
