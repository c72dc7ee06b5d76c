#include "replication/grpc/tunnel.hh"

#include <fmt/format.h>
#include <grpcpp/grpcpp.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include "daemon/client/forwarding.hh"
#include "daemon/logging/rate_limiter.hh"
#include "daemon/logging/spdlog.hh"
#include "protocol/escape.hh"
#include "protocol/wire.hh"
#include "replication/grpc/tcp_listener.hh"
#include "replication/grpc/tls.hh"
#include "store/base/unix_socket.hh"
#include "tunnel.grpc.pb.h"

namespace vxs::replication {
namespace {

using tunnel::v1::Chunk;
using tunnel::v1::Tunnel;

/// Both sides close a connection whose peer has been silent for twice this long.
constexpr int kKeepaliveMs = 5000;
constexpr int kTunnelConnectTimeoutMs = 5000;
constexpr int kTunnelReconnectDelayMs = 200;
constexpr unsigned kCertificateReloadSeconds = 2;
/// Each tunnel needs two threads. A proxy's previous tunnels may still be closing when it
/// reconnects.
constexpr std::size_t kMaxTunnelsPerMember = 2 * kMaxProxyClients;
/// Each of these may run a process.
constexpr std::size_t kMaxHistoryTunnelsPerMember = 8;
constexpr int kCancellationCheckMs = 500;
/// A single probe fails in every failover.
constexpr int kMaxFailedProbes = 2;
/// Time for the last replies to reach the other members.
constexpr std::chrono::milliseconds kTunnelShutdownTimeout{200};

constexpr std::array<std::pair<const char*, int>, 3> kKeepaliveArguments{
    {{GRPC_ARG_KEEPALIVE_TIME_MS, kKeepaliveMs},
     {GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kKeepaliveMs},
     {GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0}}};

/// Waits for the socket if `result` is a temporary error. Returns false for any other result.
bool should_retry(ssize_t result, const Descriptor& socket, short events, int timeout_ms = -1) {
  if (result >= 0 || (errno != EAGAIN && errno != EINTR)) return false;
  pollfd request{.fd = socket.get(), .events = events, .revents = 0};
  (void)::poll(&request, 1, timeout_ms);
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

/// Copies until the stream ends, then shuts the socket down; SHUT_RDWR ends copy_to_stream().
/// Returns true if it ended with an empty chunk, in which case the call is still in progress.
template <typename Stream>
bool copy_to_socket(Stream& stream, const Descriptor& socket, int how = SHUT_RDWR) {
  Chunk chunk;
  bool is_open = stream.Read(&chunk);
  for (; is_open && !chunk.data().empty(); is_open = stream.Read(&chunk)) {
    send_all(socket, chunk.data());
  }
  (void)::shutdown(socket.get(), how);
  return is_open;
}

/// With `call`, it also returns if that is cancelled while the socket's peer hangs.
template <typename Stream>
void copy_to_stream(const Descriptor& socket, Stream& stream,
                    const grpc::ServerContext* call = nullptr) {
  std::array<char, std::size_t{16} << 10> bytes;
  for (Chunk chunk; call == nullptr || !call->IsCancelled();) {
    const ssize_t count =
        ::recv(socket.get(), bytes.data(), bytes.size(), call == nullptr ? 0 : MSG_DONTWAIT);
    if (should_retry(count, socket, POLLIN, call == nullptr ? -1 : kCancellationCheckMs)) continue;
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

/// Copies between a socket and a stream, until either ends or this is destroyed. The stream leads
/// to `history`, or to the daemon if that is empty.
class OutgoingTunnel {
 public:
  OutgoingTunnel(const std::shared_ptr<Tunnel::Stub>& stub, Descriptor socket, RejectionLog& log,
                 std::string history = {})
      : socket_(std::move(socket)), history_(std::move(history)) {
    // gRPC makes progress on a connection only while a call waits for it.
    context_.set_wait_for_ready(history_.empty());
    thread_ = try_start_thread([this, stub, &log] { run(*stub, log); });
    if (!thread_.joinable()) socket_.reset();
  }
  ~OutgoingTunnel() {
    context_.TryCancel();
    (void)::shutdown(socket_.get(), SHUT_RDWR);
    if (thread_.joinable()) thread_.join();
  }
  OutgoingTunnel(const OutgoingTunnel&) = delete;
  OutgoingTunnel& operator=(const OutgoingTunnel&) = delete;

  /// Returns the server's reply to the request for a history.
  grpc::Status wait_until_accepted(const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    replied_.wait_for(lock, stop, std::chrono::milliseconds(kTunnelConnectTimeoutMs),
                      [this] { return reply_.has_value(); });
    return reply_.value_or(grpc::Status(grpc::StatusCode::DEADLINE_EXCEEDED, "no reply"));
  }

 private:
  bool request_history(grpc::ClientReaderWriter<Chunk, Chunk>& stream) {
    Chunk chunk;
    chunk.set_data(history_);
    (void)stream.Write(chunk);
    const bool is_accepted = stream.Read(&chunk);
    grpc::Status status = is_accepted ? grpc::Status::OK : stream.Finish();
    if (!is_accepted && status.ok()) status = grpc::Status::CANCELLED;
    const std::scoped_lock lock(mutex_);
    reply_ = std::move(status);
    replied_.notify_all();
    return is_accepted;
  }

  void run(Tunnel::Stub& stub, RejectionLog& log) {
    const auto stream = history_.empty() ? stub.Connect(&context_) : stub.History(&context_);
    if (!history_.empty() && !request_history(*stream)) return;
    std::thread sender = try_start_thread([&] {
      copy_to_stream(socket_, *stream);
      if (!history_.empty()) (void)stream->Write(Chunk());
    });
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
  const std::string history_;
  std::mutex mutex_;  ///< guards `reply_`
  std::condition_variable_any replied_;
  std::optional<grpc::Status> reply_;
  grpc::ClientContext context_;
  std::thread thread_;
};

/// One call of Probe. It has no deadline, because gRPC's timers depend on the system clock.
class LeaderProbe {
 public:
  explicit LeaderProbe(const std::shared_ptr<Tunnel::Stub>& stub) {
    context_.set_wait_for_ready(true);
    thread_ = try_start_thread([this, stub] {
      Chunk reply;
      status_ = stub->Probe(&context_, Chunk(), &reply);
    });
  }
  ~LeaderProbe() { finish(); }
  LeaderProbe(const LeaderProbe&) = delete;
  LeaderProbe& operator=(const LeaderProbe&) = delete;

  /// Cancels the call if it is still in progress, and returns its result.
  const grpc::Status& finish() {
    if (!thread_.joinable()) return status_;
    context_.TryCancel();
    thread_.join();
    return status_;
  }

 private:
  grpc::ClientContext context_;
  grpc::Status status_{grpc::StatusCode::RESOURCE_EXHAUSTED, "cannot start a thread"};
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
    VXS_TRY(load_tls_options(options_.credentials));
    if (uses_tls() && options_.credentials.ca.empty()) {
      return invalid(
          "connections between members need the CA that signed their certificates: set 'ca'");
    }
    return start_server();
  }

  Result<void> listen(std::string address, bool is_exact) override {
    VXS_TRY(check_encryption(options_.host, address));
    // A host's own name often resolves to a loopback address, and an IP address may be translated.
    if (!is_exact && address != listen_address_ && !is_loopback(address) &&
        !is_numeric_and_local(address))
      address.erase(0, address.rfind(':'));
    if (listener_ && address == listen_address_) return {};
    listener_.reset();
    auto listener = TcpListener::start(address, [this](int listener_fd, Descriptor connection) {
      grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters parameters;
      parameters.listener_fd = listener_fd;
      parameters.fd = connection.release();
      acceptor_->HandleNewConnection(&parameters);
    });
    if (!listener) {
      return with_hint(
          io_error(listener.error().message, listener.error().code),
          fmt::format("stop the program that uses the port, or select another one "
                      "with 'etcdctl put {} address=HOST:PORT', keeping the key's other fields",
                      member_key_name(options_.host)));
    }
    listener_ = *std::move(listener);
    listen_address_ = std::move(address);
    return {};
  }

  void set_members(const std::vector<Member>& members) override {
    const std::scoped_lock lock(mutex_);
    members_ = members;
    for (const Calls* calls : {&incoming_, &incoming_histories_}) {
      for (const auto& [caller, context] : *calls) {
        if (uses_tls() && find_member(members_, caller) == nullptr) context->TryCancel();
      }
    }
  }

  void follow_leader(const std::string& name, const std::string& address,
                     std::uint64_t term) override {
    const Clock::time_point now = Clock::now();
    if (name != leader_.name || address != leader_.address || term != leader_.term) {
      probe_.reset();
      const std::scoped_lock lock(mutex_);
      leader_ = {name, address, term};
    }
    if (name == options_.host || address.empty() || now < leader_.next_probe) return;
    leader_.next_probe = now + options_.probe_interval;
    if (probe_) evaluate_probe(probe_->finish());
    probe_.reset();
    // A new channel uses the current certificate, and does not depend on gRPC's timers.
    if (!leader_.stub || (is_leader_unreachable() && now >= leader_.next_channel)) {
      auto stub = make_stub(name, address);
      if (!stub) return record_failed_probe(stub.error().text());
      leader_.next_channel = now + std::chrono::milliseconds(kTunnelConnectTimeoutMs);
      const std::scoped_lock lock(mutex_);
      leader_.stub = *std::move(stub);
    }
    probe_.emplace(leader_.stub);
  }

  [[nodiscard]] bool is_leader_unreachable() const override {
    return leader_.failed_probes >= kMaxFailedProbes;
  }

  Upstream connect(const std::string& member) override {
    if (member == options_.host)
      return {.socket = connect_unix(options_.daemon_socket, SOCK_STREAM).value_or(Descriptor())};
    const std::scoped_lock lock(mutex_);
    std::array<int, 2> fds{};
    if (member != leader_.name || !leader_.stub ||
        ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds.data()) != 0) {
      return {};
    }
    return {.socket = Descriptor(fds[0]),
            .carrier = std::make_shared<OutgoingTunnel>(leader_.stub, Descriptor(fds[1]), log_)};
  }

  Result<Upstream> open_history(const Member& peer, const std::string& name,
                                const std::stop_token& stop) override {
    const std::pair key(peer.name, peer.address);
    std::unique_lock lock(mutex_);
    std::shared_ptr<Tunnel::Stub> stub = history_stubs_[key];
    for (bool may_retry = stub != nullptr;; may_retry = false) {
      lock.unlock();
      if (!may_retry) stub = VXS_TRY(make_stub(peer.name, peer.address));
      std::array<int, 2> fds{};
      if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds.data()) != 0)
        return os_error("cannot create a socket", errno);
      Descriptor socket(fds[0]);
      auto tunnel = std::make_shared<OutgoingTunnel>(stub, Descriptor(fds[1]), log_, name);
      const grpc::Status status = tunnel->wait_until_accepted(stop);
      if (!status.ok()) tunnel.reset();
      lock.lock();
      const bool is_unavailable = status.error_code() == grpc::StatusCode::UNAVAILABLE;
      if (!is_unavailable && status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED) {
        history_stubs_[key] = stub;
        if (status.ok()) return Upstream{std::move(socket), std::move(tunnel)};
        return rejected(status.error_message().empty()
                            ? peer.name + " serves no history; it may need an upgrade"
                            : protocol::escaped(status.error_message()));
      }
      // A new channel uses the current certificate, and finds a peer that has restarted.
      history_stubs_.erase(key);
      if (may_retry && is_unavailable) continue;
      return with_hint(io_error(fmt::format("cannot connect to {} at {}", peer.name, peer.address)),
                       "check its service and version, the firewalls and both certificates");
    }
  }

 private:
  using Clock = std::chrono::steady_clock;
  using ServerStream = grpc::ServerReaderWriter<Chunk, Chunk>;
  using Calls = std::multimap<std::string, grpc::ServerContext*>;  ///< by caller_name()
  struct RemoteLeader {
    std::string name, address;
    std::uint64_t term = 0;
    std::shared_ptr<Tunnel::Stub> stub{};
    Clock::time_point next_probe{}, next_channel{};
    int failed_probes = 0;  ///< in succession
  };

  [[nodiscard]] bool uses_tls() const { return !options_.credentials.cert.empty(); }

  Result<void> check_encryption(const std::string& name, const std::string& address) const {
    if (uses_tls() || options_.credentials.insecure || is_loopback(address)) return {};
    return invalid(fmt::format(
        "refusing unencrypted connections to member {} at {}: set ca, cert and key, or set "
        "insecure = true (--insecure) on a trusted network",
        name, address));
  }

  void evaluate_probe(const grpc::Status& status) {
    if (status.error_code() == grpc::StatusCode::CANCELLED) {
      return record_failed_probe(
          "no reply. Check that address, the firewalls and both hosts' certificates");
    }
    if (!status.ok()) return record_failed_probe(protocol::escaped(status.error_message()));
    if (is_leader_unreachable()) spdlog::info("leader {} is reachable again", leader_.name);
    leader_.failed_probes = 0;
  }

  void record_failed_probe(const std::string& cause) {
    if (is_leader_unreachable() || ++leader_.failed_probes < kMaxFailedProbes) return;
    spdlog::warn("cannot connect to leader {} at {}: {}", leader_.name, leader_.address, cause);
  }

  Result<std::shared_ptr<Tunnel::Stub>> make_stub(const std::string& name,
                                                  const std::string& address) const {
    VXS_TRY(check_encryption(name, address));
    const auto tls = VXS_TRY(load_tls_options(options_.credentials));
    grpc::ChannelArguments arguments;
    for (const auto& [key, value] : kKeepaliveArguments) arguments.SetInt(key, value);
    arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kTunnelReconnectDelayMs);
    arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kTunnelReconnectDelayMs);
    // Despite its name, this is the time allowed for connecting.
    arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kTunnelConnectTimeoutMs);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    // gRPC must never send a request twice.
    arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
    if (uses_tls()) arguments.SetSslTargetNameOverride(name);
    const auto credentials =
        uses_tls() ? grpc::SslCredentials(tls) : grpc::InsecureChannelCredentials();
    return std::make_shared<Tunnel::Stub>(
        grpc::CreateCustomChannel(address, credentials, arguments));
  }

  [[nodiscard]] std::shared_ptr<grpc::ServerCredentials> server_credentials() const {
    if (!uses_tls()) return grpc::InsecureServerCredentials();
    const ClientOptions& files = options_.credentials;
    grpc::experimental::TlsServerCredentialsOptions tls(
        std::make_shared<grpc::experimental::FileWatcherCertificateProvider>(
            files.key, files.cert, files.ca, kCertificateReloadSeconds));
    tls.watch_root_certs();
    tls.watch_identity_key_cert_pairs();
    tls.set_cert_request_type(GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY);
    return grpc::experimental::TlsServerCredentials(tls);
  }

  Result<void> start_server() {
    grpc::ServerBuilder builder;
    for (const auto& [key, value] : kKeepaliveArguments) builder.AddChannelArgument(key, value);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
    builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, kTunnelConnectTimeoutMs);
    // gRPC's own listener never accepts again once it has run out of descriptors, which any host
    // could cause without authenticating.
    acceptor_ = builder.experimental().AddExternalConnectionAcceptor(
        grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD,
        server_credentials());
    builder.RegisterService(this);
    server_ = builder.BuildAndStart();
    if (!server_) return io_error("cannot accept other members: the gRPC server did not start");
    return {};
  }

  /// Returns the name in the caller's certificate, or "" without TLS.
  static std::string caller_name(const grpc::ServerContext& context) {
    const auto names = context.auth_context()->FindPropertyValues("x509_common_name");
    return names.size() == 1 ? std::string(names[0].data(), names[0].size()) : std::string();
  }

  grpc::Status reject(const grpc::ServerContext& context, const std::string& name) {
    const std::string message = fmt::format(
        "{} rejected a connection from '{}' at {}: the caller must be a member of the pool, and "
        "the common name of the caller's certificate must be its name",
        options_.host, protocol::escaped(name), context.peer());
    log_.warn(RejectionLog::Direction::kIncoming, message);
    return {grpc::StatusCode::PERMISSION_DENIED, message};
  }

  bool is_member(const std::string& name) {
    const std::scoped_lock lock(mutex_);
    return find_member(members_, name) != nullptr;
  }

  grpc::Status Probe(grpc::ServerContext* context, const Chunk* /*request*/,
                     Chunk* /*reply*/) override {
    if (!uses_tls() || is_member(caller_name(*context))) return grpc::Status::OK;
    return reject(*context, caller_name(*context));
  }

  grpc::Status Connect(grpc::ServerContext* context, ServerStream* stream) override {
    if (options_.daemon_socket.empty()) return {grpc::StatusCode::UNIMPLEMENTED, ""};
    return admit(context, incoming_, kMaxTunnelsPerMember,
                 [&](const std::string& caller) { return serve_tunnel(context, stream, caller); });
  }

  grpc::Status History(grpc::ServerContext* context, ServerStream* stream) override {
    if (!options_.serve_history) return {grpc::StatusCode::UNIMPLEMENTED, ""};
    return admit(context, incoming_histories_, kMaxHistoryTunnelsPerMember,
                 [&](const std::string& /*caller*/) { return serve_history(*context, *stream); });
  }

  /// Calls `serve` if the caller is a member with fewer than `limit` entries in `calls`.
  grpc::Status admit(grpc::ServerContext* context, Calls& calls, std::size_t limit,
                     const std::function<grpc::Status(const std::string& caller)>& serve) {
    const std::string caller = uses_tls() ? caller_name(*context) : std::string();
    std::unique_lock lock(mutex_);
    if (uses_tls() && find_member(members_, caller) == nullptr) return reject(*context, caller);
    // Without TLS, all members share one count.
    if (calls.count(caller) >= limit * (uses_tls() ? 1 : members_.size()))
      return {grpc::StatusCode::RESOURCE_EXHAUSTED, "too many connections"};
    const auto entry = calls.emplace(caller, context);
    lock.unlock();
    grpc::Status status = serve(caller);
    lock.lock();
    calls.erase(entry);
    return status;
  }

  grpc::Status serve_history(const grpc::ServerContext& context, ServerStream& stream) const {
    Chunk name;
    if (!stream.Read(&name)) return grpc::Status::CANCELLED;
    const Result<Upstream> history = options_.serve_history(name.data());
    if (!history) return {grpc::StatusCode::FAILED_PRECONDITION, history.error().text()};
    std::thread receiver = try_start_thread([&] {
      // A second empty chunk is not expected, so this waits for the end of the call.
      if (copy_to_socket(stream, history->socket, SHUT_WR)) copy_to_socket(stream, history->socket);
      (void)::shutdown(history->socket.get(), SHUT_RDWR);
    });
    if (!receiver.joinable()) return {grpc::StatusCode::RESOURCE_EXHAUSTED, "no thread"};
    if (stream.Write(Chunk())) copy_to_stream(history->socket, stream, &context);
    (void)::shutdown(history->socket.get(), SHUT_RDWR);
    (void)stream.Write(Chunk());
    receiver.join();
    return grpc::Status::OK;
  }

  grpc::Status serve_tunnel(const grpc::ServerContext* context, ServerStream* stream,
                            const std::string& caller) {
    Chunk first;
    if (!stream->Read(&first)) return grpc::Status::CANCELLED;
    // Without this request, the daemon would treat the caller as a local administrator.
    const auto frame = protocol::decode_frame(first.data());
    const bool is_control =
        frame.header.type == static_cast<std::uint32_t>(protocol::MessageType::kControl);
    const auto origin = is_control ? client::parse_forward_request(frame.payload) : std::nullopt;
    if (!origin || !is_member(origin->host) || (uses_tls() && origin->host != caller)) {
      return reject(*context, origin ? origin->host : caller);
    }
    const Descriptor socket =
        connect_unix(options_.daemon_socket, SOCK_STREAM).value_or(Descriptor());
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
  std::mutex mutex_;  ///< guards `members_`, the calls, the stubs and the name in `leader_`
  std::vector<Member> members_;
  Calls incoming_, incoming_histories_;
  /// By the peer's name and address.
  std::map<std::pair<std::string, std::string>, std::shared_ptr<Tunnel::Stub>> history_stubs_;
  RemoteLeader leader_;
  std::optional<LeaderProbe> probe_;
  std::string listen_address_;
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
