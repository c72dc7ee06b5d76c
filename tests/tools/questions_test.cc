// Measures the CPU time of history queries. The history is that of a host that periodically starts
// VMs while guests write. It has 20,000 changes by default and one million under `tests/long
// queries`.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <cstdio>
#include <cstdlib>

#include "tests/store/history/busy_history.hh"
#include "tests/support/temp_dir.hh"
#include "tests/tools/run_vxs.hh"

namespace vxs::history_test {
namespace {

// Returns the CPU time that all terminated child processes have used.
double children_ms() {
  rusage usage{};
  getrusage(RUSAGE_CHILDREN, &usage);
  const auto ms = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) * 1e3 + static_cast<double>(time.tv_usec) / 1e3;
  };
  return ms(usage.ru_utime) + ms(usage.ru_stime);
}

class QuestionsTest : public ::testing::Test {
 protected:
  void ask(std::vector<std::string> arguments, const std::string& answer) {
    std::string question = "vxs";
    for (const std::string& each : arguments) question += ' ' + each;
    SCOPED_TRACE(question);
    arguments.insert(arguments.begin(), {"--repository", repository});
    const double before = children_ms();
    const test::Outcome outcome = test::run_vxs(arguments);
    const double took = children_ms() - before;
    std::printf("%7.1f ms  %s\n", took, question.c_str());
    EXPECT_NE(outcome.out.find(answer), std::string::npos)
        << outcome.out.substr(0, 500) << outcome.err;
    const double bar_ms = std::getenv("VXS_THRESHOLDS") != nullptr ? 100 : 1000;
    EXPECT_LE(took, bar_ms);
  }

  support::TempDir scratch{"/dev/shm"};
  std::string repository = scratch.path() + "/history.git";
};

TEST_F(QuestionsTest, QueriesStayWithinCpuThreshold) {
  BusyHistory wanted;
  if (const char* const changes = std::getenv("VXS_CHANGES")) wanted.changes = std::atoi(changes);
  const std::string middle = std::to_string(write_busy_history(repository, wanted) / 2);
  ask({"log", "-n", "20"}, "data/key");
  ask({"log", "/tool/seldom"}, "create /tool/seldom 1");
  ask({"log", "early:"}, "dom0: create early (dom2)");
  ask({"log", "first:device"}, "frontend to Connected");
  ask({"log", "--domain", "early"}, "frontend to Connected");
  ask({"log", "--by", "first", "-n", "20"}, "key");
  ask({"log", "--value", "xenbr3", "-n", "1", "/local/domain/0/backend/vif/*/0/bridge"}, "vm");
  ask({"log", "--value", "br7"}, "xenbr7");
  ask({"log", "--op", "perms", "first:data"}, "perms");
  ask({"log", "--vm", "early"}, "early");
  ask({"log", "--until", middle, "-n", "3"}, middle);
  ask({"log", "--since", "@1700000000", "--until", "@1700000002", "/local"}, "early");
  ask({"show", middle}, "Seq:");
  ask({"at", middle, "read", "/tool/seldom"}, "1");
  ask({"at", "@1700000060", "ls", "/local/domain/1"}, "first");
  ask({"diff", "20", middle, "/tool"}, "");
  ask({"blame", "/local/domain/1"}, "/local/domain/1/name = first");
  ask({"vms", "-n", "10"}, "vm");
  ask({"vms", "early"}, "early (dom2)");
  ask({"vms", "--orphans"}, "left (dom32000)");
  ask({"top"}, "changes");
  ask({"diff", "--starts", "first", "early"}, "");
  ask({"why", "first"}, "first (dom1)");
  ask({"why", "early"}, "early (dom2)");
  ask({"why", "vm40"}, "vm40 (dom40)");
}

}  // namespace
}  // namespace vxs::history_test
