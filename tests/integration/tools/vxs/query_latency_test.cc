// Measures the CPU time of history queries. The history is that of a host that periodically starts
// VMs while guests write. It has 20,000 changes by default, and one million changes when run by
// `tests/long queries`. Each query also runs on a copy.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "store/base/subprocess.hh"
#include "tests/support/history/busy_history.hh"
#include "tests/support/long_run.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::history_test {
namespace {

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
  void measure(std::vector<std::string> arguments, const std::string& expected_output) {
    std::string command_line = "vxs";
    for (const std::string& argument : arguments) command_line += ' ' + argument;
    SCOPED_TRACE(command_line);
    arguments.insert(arguments.begin(), {"--repository", repository, "--trust-index"});
    const double before = children_cpu_ms();
    const test::VxsResult outcome = test::run_vxs(arguments);
    const double cpu_ms = children_cpu_ms() - before;
    std::printf("%7.1f ms  %s\n", cpu_ms, command_line.c_str());
    EXPECT_NE(outcome.out.find(expected_output), std::string::npos)
        << outcome.out.substr(0, 500) << outcome.err;
    const double threshold_ms = std::getenv("VXS_THRESHOLDS") != nullptr ? 100 : 1000;
    EXPECT_LE(cpu_ms, threshold_ms);

    arguments[1] = copy;
    const test::VxsResult on_copy = test::run_vxs(arguments);
    const double copy_ms = children_cpu_ms() - before - cpu_ms;
    std::printf("%7.1f ms    on the copy\n", copy_ms);
    EXPECT_NE(on_copy.out.find(expected_output), std::string::npos) << on_copy.err;
    // The addition covers the noise of a single measurement.
    EXPECT_LE(copy_ms, 2 * cpu_ms + (std::getenv("VXS_THRESHOLDS") != nullptr ? 5 : 1000));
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
};

TEST_F(QueryLatencyTest, QueriesStayWithinCpuThreshold) {
  BusyHistoryOptions options;
  options.changes = support::run_size(options.changes);
  options.epochs = 30;
  const std::string middle = std::to_string(write_busy_history(repository, options) / 2);
  fetch_copy();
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
