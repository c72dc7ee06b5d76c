#include "tests/bench/systemd.hh"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <utility>

#include "tests/bench/error.hh"
#include "tests/support/eventually.hh"
#include "tests/support/shell.hh"

namespace vxs::bench {

namespace {

// Returns the directory of this process's cgroup in the version 2 hierarchy, or an empty path.
std::filesystem::path own_cgroup() {
  std::ifstream lines("/proc/self/cgroup");
  for (std::string line; std::getline(lines, line);) {
    for (const std::string root : {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}) {
      if (line.starts_with("0::") && std::filesystem::exists(root + "/cgroup.controllers"))
        return root + line.substr(3);
    }
  }
  return {};
}

bool remove_cgroup_tree(const std::filesystem::path& path) {
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(path, ignored)) {
    if (entry.is_directory(ignored)) remove_cgroup_tree(entry);
  }
  return ::rmdir(path.c_str()) == 0 || errno == ENOENT;
}

}  // namespace

std::string systemd_version(const std::filesystem::path& program) {
  if (program.empty()) return "no systemd";
  const auto output = capture_output({.arguments = {program, "--version"}});
  if (!output || output->wait_status != 0) throw BenchError("cannot run " + program.string());
  return output->text.substr(0, output->text.find(" ("));
}

bool PrivateSystemd::is_permitted() {
  return ::access(own_cgroup().c_str(), W_OK) == 0 &&
         support::run_in_shell("unshare --mount --cgroup --net true 2>&1").wait_status == 0;
}

PrivateSystemd::PrivateSystemd(std::filesystem::path program, std::filesystem::path directory)
    : program_(std::move(program)),
      directory_(std::move(directory)),
      cgroup_(own_cgroup() / ("vxs-bench-" + directory_.filename().string())) {
  if (!is_permitted()) throw BenchError("cannot start systemd: root and cgroup v2 are required");
  std::filesystem::create_directory(cgroup_);
}

PrivateSystemd::~PrivateSystemd() {
  std::ofstream(cgroup_ / "cgroup.kill") << 1;
  support::eventually([this] { return remove_cgroup_tree(cgroup_); });
}

Command PrivateSystemd::command_for(const Command& service) const {
  const std::filesystem::path source = std::getenv("VXS_SOURCE_DIR");
  Command command{.arguments = {source / "tests" / "bench" / "run-unit", program_, directory_},
                  .environment = {},
                  .log = service.log,
                  .parent_death_signal = SIGINT,
                  .cgroup = cgroup_};
  for (const auto& [name, value] : service.environment) {
    command.arguments.push_back(name + "=" + value);
  }
  for (const std::string& argument : service.arguments) command.arguments.push_back(argument);
  return command;
}

// /proc would round the clones' time to 10 ms.
double PrivateSystemd::cpu_us() const {
  std::string label;
  double us = 0;
  std::ifstream(cgroup_ / "init.scope" / "cpu.stat") >> label >> us;
  if (label != "usage_usec") throw BenchError("cannot read the CPU time of " + cgroup_.string());
  return us;
}

}  // namespace vxs::bench
