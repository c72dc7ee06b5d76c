#include "replication/copies/requests.hh"

#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>

#include "protocol/wire.hh"
#include "store/base/unix_socket.hh"

namespace vxs::replication {
namespace {

constexpr std::size_t kMaxTextReplyBytes = std::size_t{256} << 10;

Result<std::pair<Descriptor, Descriptor>> make_stream_pair() {
  std::array<int, 2> fds{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds.data()) != 0)
    return os_error("cannot create a socket", errno);
  return std::pair(Descriptor(fds[0]), Descriptor(fds[1]));
}

Result<void> send_at_once(const Descriptor& socket, std::string_view bytes) {
  const ssize_t sent =
      ::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  if (sent == std::ssize(bytes)) return {};
  return os_error("cannot send a message", sent < 0 ? errno : EMSGSIZE);
}

Result<std::string> receive_until(const Descriptor& socket, std::chrono::seconds timeout,
                                  bool (*is_complete)(std::string_view)) {
  std::string text;
  std::array<char, 4096> bytes{};
  for (const auto deadline = std::chrono::steady_clock::now() + timeout;
       std::chrono::steady_clock::now() < deadline && text.size() < kMaxTextReplyBytes;) {
    if (pollfd input{socket.get(), POLLIN, 0}; ::poll(&input, 1, 500) <= 0) continue;
    const ssize_t count = ::recv(socket.get(), bytes.data(), bytes.size(), 0);
    if (count <= 0) break;
    if (is_complete(text.append(bytes.data(), static_cast<std::size_t>(count)))) return text;
  }
  return io_error("the reply is incomplete");
}

}  // namespace

Result<Upstream> text_reply(std::string text) {
  auto sockets = VXS_TRY(make_stream_pair());
  text += '\0';
  VXS_TRY(send_at_once(sockets.second, text));
  return Upstream{.socket = std::move(sockets.first)};
}

Result<Upstream> serve_repository(const std::string& repository, const SourceState& state) {
  auto sockets = VXS_TRY(make_stream_pair());
  auto worker = VXS_TRY(CopyWorker::serve(repository, state, std::move(sockets.second)));
  return Upstream{std::move(sockets.first), std::make_shared<CopyWorker>(std::move(worker))};
}

Result<std::string> read_text_reply(const Result<Upstream>& tunnel) {
  if (!tunnel) return tl::unexpected(tunnel.error());
  auto text = receive_until(tunnel->socket, std::chrono::seconds(5),
                            [](std::string_view bytes) { return bytes.ends_with('\0'); });
  if (text) text->pop_back();
  return text;
}

Result<std::vector<std::string>> run_worker(Result<CopyWorker> worker, const std::stop_token& stop,
                                            std::chrono::seconds timeout) {
  if (!worker) return tl::unexpected(worker.error());
  for (const auto deadline = std::chrono::steady_clock::now() + timeout; !worker->has_exited();) {
    if (stop.stop_requested()) return io_error("the transfer was cancelled", ECANCELED);
    if (std::chrono::steady_clock::now() > deadline)
      return io_error("vxenstored-copy timed out", ETIMEDOUT);
    pollfd exit{worker->exit_fd(), POLLIN, 0};
    (void)::poll(&exit, 1, 100);
  }
  return worker->finish();
}

Result<client::Status> read_daemon_status(const std::string& socket) {
  const Descriptor daemon = connect_unix(socket, SOCK_STREAM).value_or(Descriptor());
  if (!daemon) return io_error("cannot connect to " + socket);
  std::string request;
  (void)protocol::append_frame(request, protocol::MessageType::kControl, 0, 0,
                               std::string(client::kStatusCommand) + '\0');
  VXS_TRY(send_at_once(daemon, request));
  const auto is_frame = [](std::string_view bytes) {
    return protocol::decode_frame(bytes).status == protocol::DecodeStatus::kFrame;
  };
  const std::string reply = VXS_TRY(receive_until(daemon, std::chrono::seconds(1), is_frame));
  const std::string_view text = protocol::decode_frame(reply).payload;
  if (!text.starts_with('{')) return rejected("the Xenstore daemon is not vxenstored");
  return client::parse_status(text.substr(0, text.find('\0')));
}

}  // namespace vxs::replication
