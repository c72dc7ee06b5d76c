// Test fixture that writes the sample history to a state directory and runs vxs on it.
#pragma once

#include <gtest/gtest.h>
#include <sys/types.h>

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "tests/support/history/sample_history.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {

/// Copies directory `from` of a running daemon, which must be a child of this process. The daemon
/// is suspended with SIGSTOP during the copy, because its threads create and rename files there.
void copy_from_daemon(const support::VxenstoredProcess& daemon, const std::string& from,
                      const std::string& to);

class SampleTest : public testing::Test {
 public:
  explicit SampleTest(const std::string& parent_dir = "/tmp")
      : dir_(parent_dir), repository_(dir_.path() + "/history.git") {
    history_ = write_sample_history(repository_);
  }

  /// Runs vxs with `arguments` on the sample state directory. No daemon is reachable.
  [[nodiscard]] VxsResult vxs(std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(), {"--state-dir", dir_.path()});
    return run_vxs(arguments, environment());
  }
  [[nodiscard]] std::map<std::string, std::string> environment() const {
    return {{"XENSTORED_RUNDIR", dir_.path() + "/run"}, {"XENSTORED_PATH", ""}};
  }
  /// Parses --json output, which has one object per line.
  [[nodiscard]] static std::vector<nlohmann::json> parse_json_lines(const std::string& text);
  [[nodiscard]] static std::vector<std::string> lines(const std::string& text);
  /// Returns the first column of `vxs log` output: the sequence numbers.
  [[nodiscard]] static std::vector<std::string> seqs(const std::string& text);

  support::TempDir dir_;
  LayoutRepo repository_;
  SampleHistory history_;
};

}  // namespace vxs::test
