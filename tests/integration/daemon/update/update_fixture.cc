#include "tests/integration/daemon/update/update_fixture.hh"

#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <thread>

#include "tests/support/contents.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/requests.hh"
#include "tests/support/xen_program.hh"

namespace vxs::test {
namespace {

std::string build_dir() { return std::getenv("VXS_BUILD_DIR"); }

support::Command control_command(const std::string& rundir, const std::vector<std::string>& args,
                                 const std::string& output) {
  support::Command command;
  command.argv = {support::xen_program("xenstore-control"), "live-update"};
  command.argv.insert(command.argv.end(), args.begin(), args.end());
  command.env["XENSTORED_RUNDIR"] = rundir;
  command.unset = {"XENSTORED_PATH"};
  command.output = output;
  return command;
}

}  // namespace

UpdateCommand::UpdateCommand(const std::string& rundir, const std::vector<std::string>& args)
    : output_(rundir + "/control-output"), process_(control_command(rundir, args, output_)) {}

int UpdateCommand::wait(std::chrono::milliseconds timeout) {
  const auto status = process_.wait(timeout);
  return status && WIFEXITED(*status) ? WEXITSTATUS(*status) : -1;
}

std::string UpdateCommand::output() const { return support::contents(output_); }

LiveUpdate::LiveUpdate(std::vector<std::string> extra_args, const std::string& parent,
                       const std::string& machine)
    : LiveUpdate(support::VxenstoredOptions{
          .args = std::move(extra_args), .parent_dir = parent, .machine = machine}) {}

LiveUpdate::LiveUpdate(support::VxenstoredOptions options) : supervisor(std::move(options)) {
  support::require_xen_utils();
}

void LiveUpdate::TearDown() {
  if (HasFailure()) std::printf("daemon log:\n%s\n", supervisor.output().c_str());
}

std::string LiveUpdate::daemon_binary() const {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/" + std::to_string(daemon()) + "/exe", ignored);
}

std::string LiveUpdate::copy_vxenstored(const std::string& name) const {
  const std::string copy = supervisor.dir() + "/" + name;
  const char* const override_path = std::getenv("VXS_UPDATE_TO");
  std::filesystem::copy_file(override_path ? override_path : build_dir() + "/daemon/vxenstored",
                             copy);
  if (override_path != nullptr) {
    std::filesystem::copy_file(std::string(override_path) + "-history",
                               supervisor.dir() + "/vxenstored-history",
                               std::filesystem::copy_options::skip_existing);
  }
  return copy;
}

void LiveUpdate::set_dummy_mode(const std::string& mode) const {
  std::ofstream(supervisor.dir() + "/update-mode") << mode << "\n";
}

std::string LiveUpdate::dummy_binary() { return support::helper_path("update_dummy"); }

LiveUpdate::Result LiveUpdate::update(std::vector<std::string> args) const {
  UpdateCommand command(supervisor.dir(), args);
  Result result;
  result.code = command.wait();
  result.output = command.output();
  return result;
}

void LiveUpdate::expect_old_binary_restarted(pid_t before) {
  EXPECT_NE(daemon_binary().find("/daemon/vxenstored"), std::string::npos) << daemon_binary();
  EXPECT_NE(daemon(), before) << "the daemon should have been restarted";
  WireClient new_client = client();
  EXPECT_EQ(write(new_client, "/after", "1"), "");
}

std::string LiveUpdate::write(FrameClient& client, std::string_view path, std::string_view value,
                              std::uint32_t tx) {
  return support::write(client, path, value, tx);
}

std::string LiveUpdate::read(FrameClient& client, std::string_view path, std::uint32_t tx) {
  return support::read(client, path, tx);
}

std::uint32_t LiveUpdate::start_tx(FrameClient& client) { return support::begin(client); }

std::string LiveUpdate::commit(FrameClient& client, std::uint32_t tx) {
  return support::end(client, tx);
}

}  // namespace vxs::test
