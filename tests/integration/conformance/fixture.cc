#include "tests/integration/conformance/fixture.hh"

#include <algorithm>

#include "tests/support/status_field.hh"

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
  return support::status_field(client.control({"vxs-status"}), key);
}

}  // namespace vxs::conformance
