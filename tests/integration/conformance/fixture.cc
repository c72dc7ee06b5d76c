#include "tests/integration/conformance/fixture.hh"

#include <algorithm>
#include <utility>

#include "tests/support/daemon_ready.hh"
#include "tests/support/status_field.hh"

namespace vxs::conformance {

std::unique_ptr<VxenstoredProcess> Conformance::daemon_;

void Conformance::start_daemon(VxenstoredOptions options) {
  options.wrapper = {required_env("VXS_BUILD_DIR") + "/daemon/vxenstored-supervise", "--"};
  start_unsupervised_daemon(std::move(options));
}

void Conformance::start_unsupervised_daemon(VxenstoredOptions options) {
  options.parent_dir = "/dev/shm";
  daemon_ = std::make_unique<VxenstoredProcess>(options);
}

pid_t Conformance::daemon_pid() {
  Client client = connect();
  return std::stoi(status(client, "pid"));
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
