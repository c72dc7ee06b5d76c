#include "tests/integration/scenario/host.hh"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <stdexcept>

#include "tests/support/daemon_ready.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/requests.hh"

namespace vxs::scenario {
namespace {}  // namespace

Host::Host() {
  const std::string clock = dir_.path() + "/clock";
  const int file = open(clock.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0 || ftruncate(file, sizeof *clock_offset_us_) != 0) {
    throw std::runtime_error("cannot create the clock file");
  }
  void* const page =
      mmap(nullptr, sizeof *clock_offset_us_, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
  if (page == MAP_FAILED) throw std::runtime_error("cannot map the clock file");
  clock_offset_us_ = static_cast<std::int64_t*>(page);

  support::VxenstoredOptions options;
  options.machine = machine_.dir();
  options.env = {{"FAKE_CLOCK_FILE", clock},
                 {"LD_PRELOAD", support::helper_path("libother_boot.so")}};
  daemon_ = std::make_unique<support::VxenstoredProcess>(options);
  kernel_ = std::make_unique<support::FakeGuest>(machine_.machine(), 0);
  admin_ = std::make_unique<support::WireClient>(daemon_->socket_path());
}

Host::~Host() {
  munmap(clock_offset_us_, sizeof *clock_offset_us_);
  if (const char* const output_dir = std::getenv("VXS_SCENARIO_OUTPUT")) {
    daemon_->kill9();  // Keeps the files stable during the copy.
    std::error_code error;
    std::filesystem::copy(daemon_->history_dir(), std::string(output_dir) + "/history.git",
                          std::filesystem::copy_options::recursive, error);
    if (error) std::cerr << "VXS_SCENARIO_OUTPUT: " << error.message() << '\n';
  }
}

void Host::advance_clock(double seconds) {
  *clock_offset_us_ += static_cast<std::int64_t>(seconds * 1e6);
}

Process Host::start(const std::string& name) {
  const std::string process_dir = dir_.path() + '/' + std::to_string(++counter_);
  std::filesystem::create_directory(process_dir);
  std::filesystem::create_symlink(support::helper_path("scenario-process"),
                                  process_dir + '/' + name);
  const std::string socket = process_dir + "/socket";
  support::Command command;
  command.argv = {process_dir + '/' + name, daemon_->socket_path(), socket};
  auto child = std::make_unique<support::ChildProcess>(command);
  std::unique_ptr<support::WireClient> client;
  const bool connected = support::eventually([&] {
    try {
      client = std::make_unique<support::WireClient>(socket);
    } catch (const support::WireError&) {  // Not listening yet.
    }
    return client != nullptr;
  });
  if (!connected) throw std::runtime_error("cannot connect to process " + name);
  return {std::move(child), std::move(client)};
}

void Host::wait_for_history() {
  const std::string marker = std::to_string(++counter_);
  if (const auto error = support::write(*admin_, "/scenario/end", marker); !error.empty()) {
    throw std::runtime_error("cannot write the end marker: " + error);
  }
  const bool caught_up = support::eventually([&] {
    return vxs({"read", "/scenario/end"}).out == marker + '\n';
  });
  if (!caught_up) throw std::runtime_error("timed out waiting for the history");
}

test::VxsResult Host::vxs(std::vector<std::string> arguments) const {
  arguments.insert(arguments.begin(), {"--state-dir", daemon_->state_dir()});
  return test::run_vxs(arguments, {{"XENSTORED_PATH", socket()}});
}

}  // namespace vxs::scenario
