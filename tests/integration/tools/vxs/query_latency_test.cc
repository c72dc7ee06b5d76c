// Measures the CPU time of history queries. The history is that of a host that periodically starts
// VMs while guests write. It has 20,000 changes by default, and one million changes when run by
// `tests/long queries`. Each query also runs on a copy.
//
// The limit is a multiple of the time that Git needs to list a fixed number of commits. It follows
// the speed of the machine, but does not grow with the history.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <filesystem>

#include "store/base/subprocess.hh"
#include "tests/support/history/busy_history.hh"
#include "tests/support/long_run.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::history_test {
namespace {

constexpr double kMaxRatioToGit = 10;

// Returns the CPU time that all terminated child processes have used.
double children_cpu_ms() {
  rusage usage{};
  getrusage(RUSAGE_CHILDREN, &usage);
  const auto ms = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) * 1e3 + static_cast<double>(time.tv_usec) / 1e3;
  };
  return ms(usage.ru_utime) + ms(usage.ru_stime);
}

class QueryLatencyTest : public ::testing::Test {
 protected:
  // Returns the CPU time of one query, in milliseconds.
  static double run_query(const std::string& history, std::vector<std::string> arguments,
                          const std::string& expected_output) {
    arguments.insert(arguments.begin(), {"--repository", history, "--trust-index"});
    const double before = children_cpu_ms();
    const test::VxsResult outcome = test::run_vxs(arguments);
    EXPECT_NE(outcome.out.find(expected_output), std::string::npos)
        << history << ": " << outcome.out.substr(0, 500) << outcome.err;
    return children_cpu_ms() - before;
  }

  // Returns the CPU time in which Git lists 20,000 commits, in milliseconds.
  double run_git() const {
    const double before = children_cpu_ms();
    const auto listed = capture_output(
        {.arguments = {"git", "--git-dir", repository, "-c", "core.commitGraph=false", "rev-list",
                       "--count", "-20000", "main"}});
    EXPECT_TRUE(listed && listed->text == "20000\n");
    return children_cpu_ms() - before;
  }

  void measure(const std::vector<std::string>& arguments, const std::string& expected_output) {
    std::string command_line = "vxs";
    for (const std::string& argument : arguments) command_line += ' ' + argument;
    SCOPED_TRACE(command_line);
    double cpu_ms = INFINITY, copy_ms = INFINITY;
    const auto is_within_limits = [&] {
      return cpu_ms <= kMaxRatioToGit * git_ms && copy_ms <= 3 * cpu_ms + git_ms / 4;
    };
    // Other processes can only add to the time, so the best run counts.
    for (int run = 0; run < 3 && !is_within_limits(); ++run) {
      cpu_ms = std::min(cpu_ms, run_query(repository, arguments, expected_output));
      copy_ms = std::min(copy_ms, run_query(copy, arguments, expected_output));
    }
    std::printf("%7.1f ms (%.2f of Git's), %5.1f ms on the copy: %s\n", cpu_ms, cpu_ms / git_ms,
                copy_ms, command_line.c_str());
#if !defined(VXS_ASAN) && !defined(VXS_TSAN) && defined(__OPTIMIZE__)
    EXPECT_TRUE(is_within_limits());
#endif
  }

  void fetch_copy() {
    const auto build = std::filesystem::path(test::vxs_binary()).parent_path().parent_path();
    const double before = children_cpu_ms();
    const auto fetched = capture_output(
        {.arguments = {build / "replication/copy-driver", copy, "source=" + repository}});
    ASSERT_TRUE(fetched && fetched->wait_status == 0);
    rusage usage{};
    getrusage(RUSAGE_CHILDREN, &usage);
    std::printf("%7.1f ms  fetch (both sides); largest process: %ld MiB\n",
                children_cpu_ms() - before, usage.ru_maxrss / 1024);
  }

  support::TempDir scratch{support::scratch_parent()};
  std::string repository = scratch.path() + "/history.git";
  std::string copy = scratch.path() + "/copy.git";
  double git_ms = 0;
};

TEST_F(QueryLatencyTest, QueriesCostAtMostTenTimesAsMuchAsGit) {
  BusyHistoryOptions options;
  options.changes = support::run_size(options.changes);
  options.epochs = 30;
  const std::string middle = std::to_string(write_busy_history(repository, options) / 2);
  fetch_copy();
  git_ms = (run_git() + run_git()) / 2;
  measure({"log", "-n", "20"}, "data/key");
  measure({"log", "/tool/seldom"}, "create /tool/seldom 1");
  measure({"log", "early:"}, "dom0: create early (dom2)");
  measure({"log", "first:device"}, "frontend to Connected");
  measure({"log", "--by", "early"}, "frontend to Connected");
  measure({"log", "--by", "first", "-n", "20"}, "key");
  measure({"log", "--value", "xenbr3", "-n", "1", "/local/domain/0/backend/vif/*/0/bridge"}, "vm");
  measure({"log", "--value", "br7"}, "xenbr7");
  measure({"log", "--op", "perms", "first:data"}, "perms");
  measure({"log", "--vm", "early"}, "early");
  measure({"log", "--until", middle, "-n", "3"}, middle);
  measure({"log", "--since", "@1700000000", "--until", "@1700000002", "/local"}, "early");
  measure({"show", middle}, "Seq:");
  measure({"read", "--at", middle, "/tool/seldom"}, "1");
  measure({"ls", "--at", "@1700000060", "/local/domain/1"}, "first");
  measure({"diff", "20", middle, "/tool"}, "");
  measure({"blame", "/local/domain/1"}, "/local/domain/1/name = first");
  measure({"vms", "-n", "10"}, "vm");
  measure({"vms", "early"}, "early (dom2)");
  measure({"vms", "--orphans"}, "orphan (dom32000)");
  measure({"blame", "/tool/expired"}, "(missing)");
  measure({"log", "--graph", "-n", "200", "/"}, "key");
  measure({"log", "--transactions", "-n", "20", "early:"}, "early");
  measure({"--json", "log", "--races", "-n", "200"}, "");
  measure({"log", "--failed", "-n", "20"}, "conflicts with");
  measure({"log", "--failed", "--until", middle, "-n", "20"}, "conflicts with");
  measure({"--json", "log", "--failed", "-n", "200"}, "conflicts_with");
  measure({"top", "time"}, "COMMITS");
  measure({"vms", "--names"}, "early");
  measure({"top"}, "changes");
  measure({"diff", "--starts", "first", "early"}, "");
  measure({"why"}, " among ");
  measure({"why", "first"}, "first (dom1)");
  measure({"why", "early"}, "early (dom2)");
  measure({"why", "vm40"}, "vm40 (dom40)");
}

}  // namespace
}  // namespace vxs::history_test
