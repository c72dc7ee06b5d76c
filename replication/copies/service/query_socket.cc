#include "replication/copies/service/query_socket.hh"

#include <sys/stat.h>

#include <array>
#include <filesystem>
#include <future>
#include <list>
#include <system_error>

#include "daemon/process/directories.hh"
#include "daemon/process/listen_socket.hh"
#include "store/base/packet.hh"
#include "store/base/unix_socket.hh"

namespace vxs::replication {
namespace {

constexpr int kMaxLocalQueries = 256;
constexpr int kQueryPollMs = 5000;

void answer_query(const Descriptor& socket, const QueryHandler& handler,
                  const std::stop_token& stop) {
  using client::CopyPacket;
  pollfd input{socket.get(), POLLIN, 0};
  (void)::poll(&input, 1, kQueryPollMs);
  std::array<char, 4096> request{};
  Descriptor unused;
  const std::size_t size = receive_packet(socket.get(), request, unused).value_or(0);
  if (size == 0) return;
  const auto send = [&](CopyPacket kind, const std::string& text) {
    return send_packet(socket.get(), static_cast<char>(kind) + text) && !stop.stop_requested();
  };
  const auto reply =
      handler(static_cast<CopyPacket>(request[0]), std::string(&request[1], size - 1),
              [&](const std::string& line) { return send(CopyPacket::kProgress, line); });
  send(reply ? CopyPacket::kDone : CopyPacket::kFailed,
       reply ? *reply : reply.error().message + '\n' + reply.error().hint);
}

}  // namespace

Result<void> serve_queries(const std::string& path, const QueryHandler& handler,
                           const std::stop_token& stop) {
  VXS_TRY(process::make_directory(std::filesystem::path(path).parent_path(),
                                  process::kPublicDirectoryMode));
  if (!connect_unix(path, SOCK_SEQPACKET)) (void)::unlink(path.c_str());
  const auto listener = bind_unix(path, SOCK_SEQPACKET);
  if (!listener || ::chmod(path.c_str(), 0600) != 0 ||
      ::listen(listener->get(), kMaxLocalQueries) != 0)
    return os_error("cannot listen on", path, listener ? errno : listener.error());
  const auto file = process::SocketFile::at(path);
  const std::stop_callback wake(stop, [&] { (void)::shutdown(listener->get(), SHUT_RDWR); });
  std::list<std::future<void>> queries;
  while (file.is_at(path)) {
    pollfd input{listener->get(), POLLIN, 0};
    if (::poll(&input, 1, kQueryPollMs) <= 0) continue;
    if (stop.stop_requested()) {
      (void)::unlink(path.c_str());
      break;
    }
    Descriptor socket(::accept4(listener->get(), nullptr, nullptr, SOCK_CLOEXEC));
    if (!socket) return os_error("cannot accept a connection on", path, errno);
    queries.remove_if([](const std::future<void>& query) {
      return query.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    });
    if (std::ssize(queries) >= kMaxLocalQueries) continue;
    try {
      queries.push_back(std::async(std::launch::async, answer_query, std::move(socket),
                                   std::cref(handler), stop));
    } catch (const std::system_error& error) {
      return os_error("cannot start a thread", error.code().value());
    }
  }
  return {};
}

}  // namespace vxs::replication
