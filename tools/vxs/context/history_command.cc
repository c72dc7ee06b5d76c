#include "tools/vxs/context/history_command.hh"

#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <thread>

#include "daemon/client/forwarding.hh"
#include "daemon/client/query/queries.hh"
#include "store/base/error_text.hh"
#include "store/base/result.hh"
#include "store/base/version.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

using Clock = std::chrono::steady_clock;

/// The history writer may be lagging behind the store or waiting for a lock.
constexpr std::chrono::seconds kHistoryCommandTimeout{30};
constexpr std::chrono::milliseconds kPollInterval{100};
/// Keeps a request within the maximum payload.
constexpr std::size_t kMaxEpochsPerCommand = 150;

/// The daemon of an HA store refuses history commands from clients of the proxy.
std::string direct_daemon_socket(const Location& location) {
  const auto own_socket =
      std::filesystem::path(location.socket).replace_filename(client::kDaemonSocketName);
  std::error_code error;
  return std::filesystem::exists(own_socket, error) ? own_socket.string() : location.socket;
}

tl::unexpected<Error> daemon_required(const Error& error) {
  if (is_permission_error(error)) return tl::unexpected(error);
  return with_hint(error, "start vxenstored first, because only the daemon can modify the history");
}

Result<void> check_is_not_standby(const Location& location) {
  const auto member = read_ha_member(location.socket);
  if (!member || member->is_serving()) return {};
  return with_hint(io_error("cannot modify the history: this host does not serve the HA store (" +
                            describe_ha_member(*member) + ')'),
                   "run this command on the leader" +
                       (member->has_leader() ? ", " + member->leader.value_or("") : ""));
}

/// Returns the status of the daemon, if history commands may be sent to it.
Result<client::Status> query_history_daemon(const Location& location) {
  VXS_TRY(check_is_not_standby(location));
  auto daemon = client::query_daemon_status(direct_daemon_socket(location));
  if (!daemon) return daemon_required(daemon.error());
  VXS_TRY(check_supported_version(daemon->version.value_or("")));
  return daemon;
}

Result<std::string> send_history_request(const Location& location,
                                         const std::vector<std::string>& args) {
  std::string arguments;
  for (const std::string& arg : args) arguments.append(arg).push_back('\0');
  auto reply =
      client::send_control_command(direct_daemon_socket(location), "vxs-history", arguments);
  if (!reply) return daemon_required(reply.error());
  return reply;
}

Result<void> check_history_reply(std::string_view reply) {
  if (!consume_prefix(reply, "error ")) return {};
  return tl::unexpected(decode_error(reply));
}

}  // namespace

Result<void> run_history_command(Output& out, const Location& location,
                                 const std::vector<std::string>& args) {
  VXS_TRY(query_history_daemon(location));
  const auto command_id = VXS_TRY(send_history_request(location, args));
  VXS_TRY(check_history_reply(command_id));
  for (const auto deadline = Clock::now() + kHistoryCommandTimeout;;) {
    const std::string reply = VXS_TRY(send_history_request(location, {"status", command_id}));
    VXS_TRY(check_history_reply(reply));
    if (reply == "done") return {};
    if (reply == "unknown")
      return with_hint(io_error("the daemon restarted before the command finished"),
                       "repeat the command");
    if (Clock::now() > deadline) {
      return with_hint(
          io_error(fmt::format("timed out after {} s waiting for the history writer; the command "
                               "stays queued and runs when the history resumes",
                               kHistoryCommandTimeout.count())),
          "see 'vxs status' and the daemon's log");
    }
    out.show_progress("waiting for the history writer");
    std::this_thread::sleep_for(kPollInterval);
  }
}

Result<std::string> check_daemon_writes_history(const Location& location) {
  const client::Status daemon = VXS_TRY(query_history_daemon(location));
  const std::string repository = daemon.history_repository.value_or("");
  std::error_code ignored;
  if (std::filesystem::equivalent(repository, location.history_dir, ignored))
    return daemon.version.value_or("");
  return io_error(fmt::format("cannot modify {}: the running daemon writes {}",
                              location.history_dir,
                              repository.empty() ? "no history" : repository));
}

Result<void> run_epoch_command(Output& out, const Location& location, const std::string& command,
                               const std::set<store::EpochNumber>& epochs) {
  VXS_TRY(check_daemon_writes_history(location));
  std::vector<std::string> args{command};
  for (const store::EpochNumber number : epochs) {
    if (args.size() > kMaxEpochsPerCommand) {
      VXS_TRY(run_history_command(out, location, args));
      args.resize(1);
    }
    args.push_back(std::to_string(number));
  }
  return run_history_command(out, location, args);
}

}  // namespace vxs::tools
