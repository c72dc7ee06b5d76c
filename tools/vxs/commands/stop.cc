// `vxs stop`: stops the daemon and its supervisor, for the procedures that need the store offline.
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <chrono>
#include <string>
#include <thread>

#include "daemon/client/query/queries.hh"
#include "daemon/process/lock_holder.hh"
#include "daemon/process/peer_process.hh"
#include "daemon/process/signals.hh"
#include "store/base/error_text.hh"
#include "store/base/process_exit.hh"
#include "store/base/result.hh"
#include "store/base/unix_socket.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/health/restart_advice.hh"

namespace vxs::tools {
namespace {

/// Returns the supervisor, or a daemon that has outlived it. Never returns a stock daemon, which
/// would lose the store.
Result<pid_t> find_main_process(const std::string& socket) {
  if (read_ha_member(socket))
    return rejected("cannot stop an HA store", "run 'systemctl stop vxenstored-ha'");
  const auto connection = connect_unix(socket, SOCK_STREAM);
  if (!connection) return os_error("cannot connect to " + socket, connection.error());
  ucred peer{};
  socklen_t size = sizeof(peer);
  if (::getsockopt(connection->get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 || peer.pid <= 0)
    return rejected("cannot identify the process that serves " + socket);
  // Try the name first, because the supervisor's daemon may be unable to reply.
  if (process::read_command_name(peer.pid) == "vxenstored") return peer.pid;
  (void)::shutdown(connection->get(), SHUT_RDWR);
  if (const auto status = client::query_daemon_status(socket); !status)
    return rejected(fmt::format("cannot stop {}: {}", process::describe_process(peer.pid),
                                status.error().message));
  return peer.pid;
}

/// systemd closes its copies of the socket and the locks shortly after the supervisor's exit.
Result<void> wait_until_socket_is_closed(const std::string& socket) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  while (connect_unix(socket, SOCK_STREAM)) {
    if (std::chrono::steady_clock::now() >= deadline) {
      return rejected("cannot stop vxenstored: " + socket + " is still in use",
                      "see 'journalctl -t xenstored'");
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  return {};
}

Result<void> stop_service(Context& context) {
  const Location location = VXS_TRY(context.source.configured_location());
  const pid_t pid = VXS_TRY(find_main_process(location.socket));
  if (!context.common.state_dir.empty()) {
    const auto& daemon = context.source.daemon();
    if (!daemon) {
      return with_hint(with_context("cannot check the state directory", daemon.error()),
                       "no stop was requested; omit --state-dir to stop the daemon on this socket");
    }
    if (daemon->state_dir != location.state_dir) {
      return invalid(fmt::format("invalid state directory '{}': the daemon on {} uses {}",
                                 location.state_dir, location.socket,
                                 daemon->state_dir.value_or("another")));
    }
  }
  const Descriptor exit_fd = open_exit_fd(pid);
  if (!exit_fd) return os_error("cannot monitor vxenstored", errno);
  VXS_TRY(process::request_stop(pid));
  pollfd exited{exit_fd.get(), POLLIN, 0};
  constexpr int kProgressIntervalMs = 100;
  while (::poll(&exited, 1, kProgressIntervalMs) <= 0)
    context.out.show_progress("waiting for the daemon to save the store and exit");
  VXS_TRY(wait_until_socket_is_closed(location.socket));
  context.out.write(fmt::format("vxenstored has stopped.\n{}{} Then run '{} status'.\n", kHintLabel,
                                find_restart_advice(location.socket).start_daemon,
                                command_prefix(context.common, Subject::kHost)));
  return {};
}

}  // namespace

Command stop_command() {
  Command command(
      "stop",
      "Stop the daemon and disconnect all socket clients\n\n"
      "Waits until the daemon has saved the store and exited. Guests keep running, but their "
      "requests block until the next start. Most socket clients, such as xenconsoled and the "
      "toolstack, do not reconnect. Neither an upgrade nor a reload needs a stop.");
  command.action = [](Context& context) -> int {
    const auto stopped = stop_service(context);
    if (!stopped) return report(context, stopped.error());
    return kExitOk;
  };
  command.supports_json = false;
  command.declare(kModifiesHost);
  command.examples = {"vxs stop"};
  return command;
}

}  // namespace vxs::tools
