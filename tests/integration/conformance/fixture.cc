#include "tests/integration/conformance/fixture.hh"

#include <algorithm>

namespace vxs::conformance {

std::unique_ptr<VxenstoredProcess> Conformance::daemon_;

void Conformance::start_daemon(VxenstoredOptions options) {
  options.parent_dir = "/dev/shm";
  daemon_ = std::make_unique<VxenstoredProcess>(options);
}

void Conformance::TearDownTestSuite() {
  const auto status = daemon_->terminate();
  EXPECT_TRUE(status == 0) << "the daemon did not shut down cleanly:\n" << daemon_->output();
  daemon_.reset();
}

std::string Conformance::test_path(const std::string& suffix) {
  std::string name = testing::UnitTest::GetInstance()->current_test_info()->name();
  std::ranges::replace(name, '/', '-');  // Names of parameterised tests contain a slash.
  return "/" + name + suffix;
}

std::string Conformance::status(Client& client, const std::string& key) {
  const std::string text = "\n" + client.control({"vxs-status"});
  const auto begin = text.find("\n" + key + ": ");
  if (begin == std::string::npos) return "no " + key + " in" + text;
  const auto value_pos = begin + key.size() + 3;
  return text.substr(value_pos, text.find('\n', value_pos) - value_pos);
}

}  // namespace vxs::conformance
