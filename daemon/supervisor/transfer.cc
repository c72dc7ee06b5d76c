#include "daemon/supervisor/transfer.hh"

#include "daemon/config/runtime_directory.hh"
#include "store/base/unix_socket.hh"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <optional>
#include <utility>

namespace vxs::supervisor {
namespace {

using TransferClock = std::chrono::steady_clock;

/// The store is unavailable while the old supervisor waits, so its timeout is short.
constexpr std::chrono::seconds kSendTimeout{10};
/// The old supervisor starts the transfer only once its daemon is ready and has then exited.
constexpr std::chrono::seconds kReceiveTimeout{60};
constexpr std::chrono::seconds kStoreTimeout{5};

std::string transfer_path(const std::string& store_socket) {
  return config::runtime_file(store_socket, ".supervisor");
}

bool is_same_user(int socket) {
  ucred peer{};
  socklen_t size = sizeof(peer);
  return ::getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
         peer.uid == ::geteuid();
}

/// Sends the queued messages and returns the next one from the peer. Returns nullopt if the channel
/// is closed or the deadline passes.
std::optional<Message> exchange_messages(Channel& channel, const KeptDescriptors& kept,
                                         TransferClock::time_point deadline) {
  constexpr int kPollIntervalMs = 100;
  for (;;) {
    const bool pending = channel.send_pending([&](const auto& name) { return kept.find(name); });
    Message message;
    const auto received = channel.receive(message);
    if (received == Channel::ReceiveResult::kMessage) return message;
    if (received != Channel::ReceiveResult::kWouldBlock || TransferClock::now() >= deadline)
      return std::nullopt;
    pollfd watched{channel.fd(), static_cast<short>(pending ? POLLIN | POLLOUT : POLLIN), 0};
    (void)::poll(&watched, 1, kPollIntervalMs);
  }
}

}  // namespace

Result<std::unique_ptr<TransferListener>> TransferListener::open(const std::string& store_socket) {
  std::string path = transfer_path(store_socket);
  ::unlink(path.c_str());
  auto socket = bind_unix(path, SOCK_SEQPACKET);
  if (!socket || ::listen(socket->get(), 1) != 0)
    return os_error("cannot listen on " + path, socket ? errno : socket.error());
  return std::unique_ptr<TransferListener>(
      new TransferListener(std::move(path), std::move(*socket)));
}

TransferListener::TransferListener(std::string path, Descriptor socket)
    : path_(std::move(path)), socket_(std::move(socket)) {}

TransferListener::~TransferListener() { ::unlink(path_.c_str()); }

Channel TransferListener::accept() const {
  Descriptor peer(::accept4(socket_.get(), nullptr, nullptr, SOCK_CLOEXEC));
  return peer && is_same_user(peer.get()) ? Channel(std::move(peer)) : Channel();
}

Result<void> send_transfer(Channel successor, const KeptDescriptors& kept,
                           const std::vector<std::string>& arguments) {
  for (const auto& [name, fd] : kept.all()) {
    successor.queue(Message{.type = MessageType::kKept, .name = name});
  }
  for (const std::string& argument : arguments) {
    successor.queue(Message{.type = MessageType::kArgument, .name = argument});
  }
  successor.queue(Message{.type = MessageType::kStart});
  auto reply = exchange_messages(successor, kept, TransferClock::now() + kSendTimeout);
  if (!reply) {
    // After the shutdown, the confirmation has either arrived or can no longer be sent. Exactly one
    // supervisor therefore continues.
    (void)::shutdown(successor.fd(), SHUT_RDWR);
    reply = exchange_messages(successor, kept, TransferClock::now());
  }
  if (reply && reply->type == MessageType::kTakenOver) return {};
  return rejected("cannot transfer the clients: the new supervisor exited or is not responding");
}

Result<std::vector<std::string>> receive_transfer(const std::string& store_socket,
                                                  KeptDescriptors& kept, ServiceManager& manager) {
  std::vector<std::string> arguments;
  const std::string path = transfer_path(store_socket);
  auto socket = connect_unix(path, SOCK_SEQPACKET);
  if (!socket) {
    if (socket.error() == ENOENT || socket.error() == ECONNREFUSED) return arguments;
    return os_error("cannot connect to " + path, socket.error());
  }
  const auto fail = [&](const std::string& cause) {
    return rejected("cannot receive the clients from " + path + ": " + cause);
  };
  if (!is_same_user(socket->get())) return fail("its supervisor runs as another user");

  Channel channel(std::move(*socket));
  const auto deadline = TransferClock::now() + kReceiveTimeout;
  for (;;) {
    auto message = exchange_messages(channel, kept, deadline);
    if (!message) return fail("the old supervisor exited or is not responding");
    if (message->type == MessageType::kStart) break;
    if (message->type == MessageType::kArgument) arguments.push_back(std::move(message->name));
    if (message->type != MessageType::kKept) continue;
    if (!message->fd) return fail("out of file descriptors");
    kept.keep(message->name, std::move(message->fd));
  }
  const auto find_kept = [&](const std::string& name) { return kept.find(name); };
  if (!manager.send_all(find_kept, kStoreTimeout))
    return fail("the service manager is not responding");
  if (!channel.send_now(Message{.type = MessageType::kTakenOver}))
    return fail("the old supervisor has cancelled the transfer");
  return arguments;
}

}  // namespace vxs::supervisor
