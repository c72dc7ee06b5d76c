#include "tests/support/stock_host.hh"

#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/vxenstored_process.hh"

namespace vxs::test {

using support::FrameClient;
using support::zstrings;

namespace {

// The delay before retrying a live update request. It is shorter than the one second that
// xenstore-control waits.
constexpr std::chrono::milliseconds kRetryInterval{10};

}  // namespace

StockHost::StockHost(Kind kind)
    : stock_(kind == Kind::kC
                 ? support::StockDaemon::start_c(dir_.path(), "", machine_.dir())
                 : support::StockDaemon::start_oxenstored(dir_.path(), "", machine_.dir())) {}

// A supervisor restarts its daemon if that is killed, so repeat until no process is left that uses
// this host's directory.
StockHost::~StockHost() {
  stock_.process().signal(SIGTERM);
  (void)stock_.process().wait(support::kDefaultTimeout);
  support::expect_no_crash(output(), expects_crashes_);
  for (int round = 0; round < 1000; ++round) {
    const auto remaining = processes();
    if (remaining.empty()) return;
    for (const pid_t pid : remaining) ::kill(pid, SIGKILL);
  }
}

std::vector<pid_t> StockHost::processes() const {
  std::vector<pid_t> found;
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const std::string pid = entry.path().filename().string();
    if (pid.find_first_not_of("0123456789") != std::string::npos) continue;
    if (support::contents(entry.path() / "cmdline").find(dir_.path() + "/") != std::string::npos) {
      found.push_back(static_cast<pid_t>(std::stol(pid)));
    }
  }
  return found;
}

std::string StockHost::vxenstored_binary() {
  return std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
}

std::string StockHost::control(FrameClient& client, std::vector<std::string> args) {
  std::string payload = zstrings({"live-update"});
  for (const std::string& arg : args) payload += zstrings({arg});
  client.send({.type = support::kControl, .req_id = 0, .tx_id = 0, .payload = payload});
  const auto reply = client.reply(support::kDefaultTimeout);
  std::string text = reply.is_error() ? reply.error() : reply.payload;
  while (text.ends_with('\0') || text.ends_with('\n')) text.pop_back();
  return text;
}

std::string StockHost::live_update(FrameClient& client, const std::string& binary,
                                   const std::vector<std::string>& start_args) {
  if (const auto result = control(client, {"-f", binary}); result != "OK") return result;
  std::vector<std::string> args{"-s"};
  args.insert(args.end(), start_args.begin(), start_args.end());
  std::string result;
  support::eventually([&] { return (result = control(client, args)) != "BUSY"; },
                      2 * support::kDefaultTimeout, kRetryInterval);
  return result;
}

std::string StockHost::output() const { return support::contents(dir_.path() + "/output"); }

}  // namespace vxs::test
