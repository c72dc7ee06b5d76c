// Fixture that runs tiny_daemon with all of its files in a temporary directory.
#pragma once

#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/temp_dir.hh"

#include <gtest/gtest.h>

namespace vxs::testing_shell {

using support::eventually;

class TinyDaemonTest : public ::testing::Test {
 protected:
  [[nodiscard]] std::string temp_path(const std::string& name) const {
    return dir_.path() + "/" + name;
  }
  [[nodiscard]] std::string output() const { return support::contents(temp_path("output")); }

  /// Starts tiny_daemon. Pass a different `output_name` to keep a second instance's output
  /// separate.
  support::ChildProcess start(const std::vector<std::string>& arguments,
                              std::map<std::string, std::string> env = {},
                              const std::string& output_name = "output") {
    support::Command command;
    command.argv = {support::helper_path("tiny_daemon")};
    command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
    command.env = std::move(env);
    command.env.try_emplace("XENSTORED_RUNDIR", temp_path("run"));
    command.unset = {"XENSTORED_PATH"};
    if (!command.env.contains("NOTIFY_SOCKET")) command.unset.push_back("NOTIFY_SOCKET");
    command.output = temp_path(output_name);
    return support::ChildProcess(command);
  }

  /// Starts a foreground instance and waits until it is ready.
  support::ChildProcess start_ready(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "-N");
    support::ChildProcess daemon = start(arguments);
    EXPECT_TRUE(eventually([&] { return output().find("ready") != std::string::npos; }))
        << output();
    return daemon;
  }

  /// Waits for `process` and returns its exit code, or -1 on a timeout or if a signal killed it.
  static int exit_code(support::ChildProcess& process) {
    const auto status = process.wait(support::kDefaultTimeout);
    return status && WIFEXITED(*status) ? WEXITSTATUS(*status) : -1;
  }

  support::TempDir dir_;
};

}  // namespace vxs::testing_shell
