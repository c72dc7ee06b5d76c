#include "replication/grpc/tunnel.hh"

#include <fmt/format.h>
#include <grpcpp/grpcpp.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "daemon/client/forwarding.hh"
#include "daemon/logging/spdlog.hh"
#include "protocol/escape.hh"
#include "protocol/wire.hh"
#include "replication/grpc/tcp_listener.hh"
#include "replication/grpc/tls.hh"
#include "tunnel.grpc.pb.h"

namespace vxs::replication {
namespace {

using tunnel::v1::Chunk;
using tunnel::v1::Tunnel;

/// Both sides close a connection whose peer has been silent for twice this long.
constexpr int kKeepaliveMs = 5000;
constexpr int kTunnelConnectTimeoutMs = 5000;
constexpr int kTunnelReconnectDelayMs = 200;
/// Each tunnel needs two threads. A proxy's previous tunnels may still be closing when it
/// reconnects.
constexpr std::size_t kMaxTunnelsPerMember = 2 * kMaxProxyClients;
/// Time for the last replies to reach the other members.
constexpr std::chrono::milliseconds kTunnelShutdownTimeout{200};

constexpr std::array<std::pair<const char*, int>, 3> kKeepaliveArguments{
    {{GRPC_ARG_KEEPALIVE_TIME_MS, kKeepaliveMs},
     {GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kKeepaliveMs},
     {GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0}}};

/// Waits for the socket if `result` is a temporary error. Returns false for any other result.
bool should_retry(ssize_t result, const Descriptor& socket, short events) {
  if (result >= 0 || (errno != EAGAIN && errno != EINTR)) return false;
  pollfd request{.fd = socket.get(), .events = events, .revents = 0};
  (void)::poll(&request, 1, -1);
  return true;
}

/// Discards the bytes if the peer has stopped reading, because it may still have output.
void send_all(const Descriptor& socket, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (should_retry(count, socket, POLLOUT)) continue;
    if (count < 0) return;
    bytes.remove_prefix(static_cast<std::size_t>(count));
  }
}

/// Copies until the stream ends, then shuts the socket down, which ends copy_to_stream(). Returns
/// true if it ended with an empty chunk, in which case the call is still in progress.
template <typename Stream>
bool copy_to_socket(Stream& stream, const Descriptor& socket) {
  Chunk chunk;
  bool is_open = stream.Read(&chunk);
  for (; is_open && !chunk.data().empty(); is_open = stream.Read(&chunk)) {
    send_all(socket, chunk.data());
  }
  (void)::shutdown(socket.get(), SHUT_RDWR);
  return is_open;
}

template <typename Stream>
void copy_to_stream(const Descriptor& socket, Stream& stream) {
  std::array<char, std::size_t{16} << 10> bytes;
  for (Chunk chunk;;) {
    const ssize_t count = ::recv(socket.get(), bytes.data(), bytes.size(), 0);
    if (should_retry(count, socket, POLLIN)) continue;
    if (count <= 0) return;
    chunk.set_data(bytes.data(), static_cast<std::size_t>(count));
    if (!stream.Write(chunk)) return;
  }
}

/// Returns a thread that is not joinable if the system cannot create one.
template <typename Function>
std::thread try_start_thread(Function function) {
  try {
    return std::thread(std::move(function));
  } catch (const std::system_error&) {
    return {};
  }
}

/// Logs each kind of rejection at most once in ten seconds. Thread-safe.
class RejectionLog {
 public:
  enum class Direction : std::uint8_t { kIncoming, kOutgoing };
  void warn(Direction direction, const std::string& message) {
    const std::scoped_lock lock(mutex_);
    const auto line = limiter_.filter(static_cast<std::uint64_t>(direction),
                                      std::chrono::steady_clock::now(), message);
    if (line) spdlog::warn("{}", *line);
  }

 private:
  std::mutex mutex_;
  logging::RateLimiter limiter_;
};

/// Copies between a socket and a stream to the leader, until either ends or this is destroyed.
class OutgoingTunnel {
 public:
  OutgoingTunnel(Tunnel::Stub& stub, Descriptor socket, RejectionLog& log)
      : socket_(std::move(socket)) {
    // gRPC makes progress on a connection only while a call waits for it.
    context_.set_wait_for_ready(true);
    thread_ = try_start_thread([this, &stub, &log] { run(stub, log); });
    if (!thread_.joinable()) socket_.reset();
  }
  ~OutgoingTunnel() {
    context_.TryCancel();
    (void)::shutdown(socket_.get(), SHUT_RDWR);
    if (thread_.joinable()) thread_.join();
  }
  OutgoingTunnel(const OutgoingTunnel&) = delete;
  OutgoingTunnel& operator=(const OutgoingTunnel&) = delete;

 private:
  void run(Tunnel::Stub& stub, RejectionLog& log) {
    const auto stream = stub.Connect(&context_);
    std::thread sender = try_start_thread([&] { copy_to_stream(socket_, *stream); });
    if (sender.joinable()) {
      if (copy_to_socket(*stream, socket_)) context_.TryCancel();
      sender.join();
    } else {
      (void)::shutdown(socket_.get(), SHUT_RDWR);
      context_.TryCancel();
    }
    const grpc::Status status = stream->Finish();
    if (status.error_code() == grpc::StatusCode::PERMISSION_DENIED) {
      log.warn(RejectionLog::Direction::kOutgoing, protocol::escaped(status.error_message()));
    }
  }

  Descriptor socket_;
  grpc::ClientContext context_;
  std::thread thread_;
};

class GrpcTunnels final : public Tunnels, private Tunnel::Service {
 public:
  explicit GrpcTunnels(TunnelOptions options) : options_(std::move(options)) {}
  ~GrpcTunnels() override {
    listener_.reset();
    if (server_) server_->Shutdown(std::chrono::system_clock::now() + kTunnelShutdownTimeout);
  }
  GrpcTunnels(const GrpcTunnels&) = delete;
  GrpcTunnels& operator=(const GrpcTunnels&) = delete;

  Result<void> start() {
    const ClientOptions& files = options_.credentials;
    const auto tls = VXS_TRY(load_tls_options(files.ca, files.cert, files.key));
    if (uses_tls() && options_.credentials.ca.empty()) {
      return invalid("an HA store needs the CA that signed its members' certificates: set 'ca'");
    }
    for (const auto& [name, address] : options_.addresses) {
      if (!uses_tls() && !options_.credentials.insecure && !is_loopback(address)) {
        return invalid(fmt::format(
            "refusing unencrypted connections to member {} at {}: set ca, cert and key, or set "
            "insecure = true (--insecure) on a trusted network",
            name, address));
      }
      if (name != options_.host) add_stub(name, address, tls);
      incoming_.try_emplace(uses_tls() ? name : "", 0);
    }
    return listen(tls);
  }

  Upstream connect(const std::string& member) override {
    if (member == options_.host) return {.socket = connect_to_daemon(options_.daemon_socket)};
    const auto stub = stubs_.find(member);
    std::array<int, 2> fds{};
    if (stub == stubs_.end() ||
        ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds.data()) != 0) {
      return {};
    }
    return {.socket = Descriptor(fds[0]),
            .carrier = std::make_shared<OutgoingTunnel>(*stub->second, Descriptor(fds[1]), log_)};
  }

 private:
  [[nodiscard]] bool uses_tls() const { return !options_.credentials.cert.empty(); }

  void add_stub(const std::string& name, const std::string& address,
                const grpc::SslCredentialsOptions& tls) {
    grpc::ChannelArguments arguments;
    for (const auto& [key, value] : kKeepaliveArguments) arguments.SetInt(key, value);
    arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kTunnelReconnectDelayMs);
    arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kTunnelReconnectDelayMs);
    // Despite its name, this is the time allowed for connecting.
    arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kTunnelConnectTimeoutMs);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    // gRPC must never send a request twice.
    arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
    if (uses_tls()) arguments.SetSslTargetNameOverride(name);
    const auto credentials =
        uses_tls() ? grpc::SslCredentials(tls) : grpc::InsecureChannelCredentials();
    stubs_[name] = Tunnel::NewStub(grpc::CreateCustomChannel(address, credentials, arguments));
  }

  Result<void> listen(const grpc::SslCredentialsOptions& tls) {
    std::string address = options_.addresses.at(options_.host);
    // A host's own name often resolves to a loopback address.
    if (!is_loopback(address)) address.erase(0, address.rfind(':'));
    grpc::SslServerCredentialsOptions server_tls(
        GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY);
    server_tls.pem_root_certs = tls.pem_root_certs;
    server_tls.pem_key_cert_pairs.push_back({tls.pem_private_key, tls.pem_cert_chain});
    grpc::ServerBuilder builder;
    for (const auto& [key, value] : kKeepaliveArguments) builder.AddChannelArgument(key, value);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
    builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, kTunnelConnectTimeoutMs);
    // gRPC's own listener never accepts again once it has run out of descriptors, which any host
    // could cause without authenticating.
    acceptor_ = builder.experimental().AddExternalConnectionAcceptor(
        grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD,
        uses_tls() ? grpc::SslServerCredentials(server_tls) : grpc::InsecureServerCredentials());
    builder.RegisterService(this);
    server_ = builder.BuildAndStart();
    if (!server_)
      return io_error("cannot accept other members: check that the key matches the certificate");
    auto listener = TcpListener::start(address, [this](int listener_fd, Descriptor connection) {
      grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters parameters;
      parameters.listener_fd = listener_fd;
      parameters.fd = connection.release();
      acceptor_->HandleNewConnection(&parameters);
    });
    if (!listener) {
      return io_error(fmt::format(
          "{}. Stop the program that uses the port, or give {} another port in 'members'",
          listener.error().message, options_.host));
    }
    listener_ = *std::move(listener);
    return {};
  }

  /// Returns the name in the caller's certificate, or "" without TLS.
  static std::string caller_name(const grpc::ServerContext& context) {
    const auto names = context.auth_context()->FindPropertyValues("x509_common_name");
    return names.size() == 1 ? std::string(names[0].data(), names[0].size()) : std::string();
  }

  grpc::Status reject(const grpc::ServerContext& context, const std::string& name) {
    const std::string message = fmt::format(
        "{} rejected a connection from '{}' at {}: the caller must be in its 'members', and the "
        "common name of the caller's certificate must be its name",
        options_.host, protocol::escaped(name), context.peer());
    log_.warn(RejectionLog::Direction::kIncoming, message);
    return {grpc::StatusCode::PERMISSION_DENIED, message};
  }

  grpc::Status Connect(grpc::ServerContext* context,
                       grpc::ServerReaderWriter<Chunk, Chunk>* stream) override {
    const std::string caller = uses_tls() ? caller_name(*context) : std::string();
    if (uses_tls() && !options_.addresses.contains(caller)) return reject(*context, caller);
    // Without TLS, all members share one count.
    const std::size_t limit = kMaxTunnelsPerMember * (uses_tls() ? 1 : options_.addresses.size());
    std::atomic<std::size_t>& count = incoming_.at(caller);
    grpc::Status status = ++count <= limit ? serve_tunnel(context, stream, caller)
                                           : grpc::Status(grpc::StatusCode::RESOURCE_EXHAUSTED,
                                                          "too many connections");
    --count;
    return status;
  }

  grpc::Status serve_tunnel(const grpc::ServerContext* context,
                            grpc::ServerReaderWriter<Chunk, Chunk>* stream,
                            const std::string& caller) {
    Chunk first;
    if (!stream->Read(&first)) return grpc::Status::CANCELLED;
    // Without this request, the daemon would treat the caller as a local administrator.
    const auto frame = protocol::decode_frame(first.data());
    const bool is_control =
        frame.header.type == static_cast<std::uint32_t>(protocol::MessageType::kControl);
    const auto origin = is_control ? client::parse_forward_request(frame.payload) : std::nullopt;
    if (!origin || !options_.addresses.contains(origin->host) ||
        (uses_tls() && origin->host != caller)) {
      return reject(*context, origin ? origin->host : caller);
    }
    const Descriptor socket = connect_to_daemon(options_.daemon_socket);
    if (!socket) return {grpc::StatusCode::UNAVAILABLE, "the daemon is not running"};
    send_all(socket, first.data());
    std::thread receiver = try_start_thread([&] { copy_to_socket(*stream, socket); });
    if (!receiver.joinable()) return {grpc::StatusCode::RESOURCE_EXHAUSTED, "no thread"};
    copy_to_stream(socket, *stream);
    (void)::shutdown(socket.get(), SHUT_RDWR);
    // Let the caller end the call. Cancelling it here could discard the last chunks.
    (void)stream->Write(Chunk());
    receiver.join();
    return grpc::Status::OK;
  }

  const TunnelOptions options_;
  RejectionLog log_;
  std::map<std::string, std::unique_ptr<Tunnel::Stub>> stubs_;
  /// Number of incoming tunnels by caller_name(). The keys do not change after start().
  std::map<std::string, std::atomic<std::size_t>> incoming_;
  std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> acceptor_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<TcpListener> listener_;
};

}  // namespace

Result<std::unique_ptr<Tunnels>> start_tunnels(TunnelOptions options) {
  auto tunnels = std::make_unique<GrpcTunnels>(std::move(options));
  VXS_TRY(tunnels->start());
  return tunnels;
}

}  // namespace vxs::replication
