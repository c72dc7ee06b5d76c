#include "tools/vxs/context/history_command.hh"

#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <thread>

#include "daemon/client/forwarding.hh"
#include "daemon/client/query/queries.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

using Clock = std::chrono::steady_clock;

/// Maximum time to wait without a progress report. The history writer may be lagging behind the
/// store or waiting for a lock.
constexpr std::chrono::seconds kProgressTimeout{30};
constexpr std::chrono::milliseconds kPollInterval{100};

Result<std::string> send_history_request(const Location& location,
                                         const std::vector<std::string>& args) {
  std::string arguments;
  for (const std::string& arg : args) arguments.append(arg).push_back('\0');
  // The daemon of an HA store refuses this command from clients of the proxy.
  const auto own_socket =
      std::filesystem::path(location.socket).replace_filename(client::kDaemonSocketName);
  std::error_code error;
  const std::string socket =
      std::filesystem::exists(own_socket, error) ? own_socket.string() : location.socket;
  auto reply = client::send_control_command(socket, "vxs-history", arguments);
  if (reply || is_permission_error(reply.error().message)) return reply;
  return io_error(reply.error().message +
                  "; start vxenstored first, because only the daemon can modify the history");
}

}  // namespace

Result<void> run_history_command(
    const Location& location, const std::vector<std::string>& args,
    const std::function<void(std::uint64_t done, std::uint64_t total)>& on_progress) {
  const auto command_id = VXS_TRY(send_history_request(location, args));
  std::string reply = command_id;
  for (auto last_progress = Clock::now(); !reply.starts_with("error ");) {
    const auto next = VXS_TRY(send_history_request(location, {"status", command_id}));
    reply = next;
    if (reply == "done") return {};
    if (const auto words = split_words(reply); words.size() >= 3) {
      const auto done = parse_integer<std::uint64_t>(words[1]);
      const auto total = parse_integer<std::uint64_t>(words[2]);
      if (done && total) {
        on_progress(*done, *total);
        last_progress = Clock::now();
      }
    }
    if (reply == "unknown") {
      return io_error(
          "the daemon restarted before the command finished; a redaction resumes "
          "automatically. Repeat the command to wait for completion");
    }
    if (Clock::now() - last_progress > kProgressTimeout) {
      return io_error(fmt::format(
          "timed out after {} s waiting for the history writer; the command stays queued and runs "
          "when the history resumes. See 'vxs status' and the daemon's log",
          kProgressTimeout.count()));
    }
    std::this_thread::sleep_for(kPollInterval);
  }
  return io_error(reply.substr(reply.find(' ') + 1));
}

}  // namespace vxs::tools
