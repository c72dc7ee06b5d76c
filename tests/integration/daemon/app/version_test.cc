// Tests that the programs identify the commit that they were built from.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <string>

#include "store/base/version.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {
namespace {

/// Runs `program --version` and returns its output. `program` is relative to the build directory.
std::string printed_version(const std::string& program) {
  const support::TempDir dir;
  support::Command command;
  command.argv = {std::string(std::getenv("VXS_BUILD_DIR")) + "/" + program, "--version"};
  command.output = dir.path() + "/output";
  EXPECT_EQ(support::ChildProcess(command).wait(support::kDefaultTimeout), 0) << program;
  return support::contents(command.output);
}

TEST(Version, NamesTheCommitOfACheckout) {
  if (!std::filesystem::exists(std::string(std::getenv("VXS_SOURCE_DIR")) + "/.git")) {
    GTEST_SKIP() << "the source directory is not a Git checkout";
  }
  EXPECT_THAT(std::string(version()),
              testing::MatchesRegex(R"([0-9]+\.[0-9]+\.[0-9]+\+g[0-9a-f]{12,}(\.dirty)?)"));
}

TEST(Version, DaemonPrintsIt) {
  const std::string expected(version());
  EXPECT_EQ(printed_version("daemon/vxenstored"), "vxenstored " + expected + "\n");
}

TEST(Version, DaemonAndSupervisorLogItAtStartUp) {
  const std::string expected(version());
  const support::VxenstoredProcess daemon;
  // The log is written asynchronously.
  const auto logs = [&](const std::string& text) {
    return support::eventually([&] { return daemon.output().find(text) != std::string::npos; });
  };
  EXPECT_TRUE(logs("supervisor: version " + expected + "\n")) << daemon.output();
  EXPECT_TRUE(logs("vxenstored " + expected + " ready: ")) << daemon.output();
}

}  // namespace
}  // namespace vxs::test
