#include "replication/ha/proxy/proxy.hh"

#include <fmt/format.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/peer_process.hh"
#include "protocol/escape.hh"
#include "store/base/unix_socket.hh"

namespace vxs::replication {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t kListenerCheckIntervalUs = 1'000'000;
/// A session reconnects after a tenth of the outage so far, within these bounds.
constexpr ProxySession::Time kMinReconnectDelay = 10ms, kMaxReconnectDelay = 1s;

ProxySession::Time steady_now() {
  return std::chrono::duration_cast<ProxySession::Time>(
      std::chrono::steady_clock::now().time_since_epoch());
}

/// Appends the available bytes to `input`. Returns false at end of file or on an error.
bool receive_into(std::string& input, const Descriptor& socket) {
  std::array<char, std::size_t{16} << 10> bytes;
  const ssize_t count = ::recv(socket.get(), bytes.data(), bytes.size(), MSG_DONTWAIT);
  if (count > 0) input.append(bytes.data(), static_cast<std::size_t>(count));
  return count > 0 || (count < 0 && (errno == EAGAIN || errno == EINTR));
}

/// Sends what the socket accepts. Discards the output if the peer has stopped reading, because its
/// remaining input must still be processed.
void send_from(std::string& output, const Descriptor& socket) {
  if (output.empty()) return;
  const ssize_t count =
      ::send(socket.get(), output.data(), output.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  if (count >= 0) {
    output.erase(0, static_cast<std::size_t>(count));
  } else if (errno == EPIPE || errno == ECONNRESET) {
    output.clear();
  }
}

void set_enabled(daemon::EventHandle& event, bool is_enabled) {
  is_enabled ? event.enable() : event.disable();
}

client::ForwardedClient identify_client(const Descriptor& socket, const std::string& host,
                                        process::CommandNameReader& names) {
  ucred peer{};
  socklen_t size = sizeof peer;
  (void)::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size);
  return {.host = host,
          .pid = peer.pid,
          .uid = peer.uid,
          .command = names.read(peer.pid),
          .started_by = process::describe_parent(peer.pid, peer.uid, names)};
}

}  // namespace

struct Proxy::Client {
  Client(const client::ForwardedClient& client_origin, Time timeout, Time now)
      : origin(client_origin), session(client_origin, timeout, now) {}

  client::ForwardedClient origin;
  ProxySession session;
  std::list<Client>::iterator position;
  Endpoint own;
  bool has_closed_input = false;
  std::shared_ptr<void> carrier;
  std::optional<Endpoint> upstream;
  Time connect_at{};
  daemon::EventHandle timer;
};

Result<std::unique_ptr<Proxy>> Proxy::start(ProxyOptions options) {
  auto listener = VXS_TRY(process::ListenSocket::open(options.socket_path));
  return std::unique_ptr<Proxy>(new Proxy(std::move(options), std::move(listener)));
}

Proxy::Proxy(ProxyOptions options, process::ListenSocket listener)
    : options_(std::move(options)), listener_(std::move(listener)) {
  listener_timer_ = loop_.timer([this] { check_listener(); });
  check_listener();
  thread_ = std::thread([this] {
    while (!is_stopping_) loop_.run_once(false);
  });
}

Proxy::~Proxy() {
  loop_.post([this] { is_stopping_ = true; });
  thread_.join();
}

void Proxy::set_leader(const std::string& member, std::uint64_t term) {
  if (announced_leader_.first == member && announced_leader_.second == term) return;
  announced_leader_ = {member, term};
  loop_.post([this, member] { change_leader(member); });
}

void Proxy::set_overdraft(std::chrono::milliseconds overdraft) {
  if (overdraft_.exchange(overdraft) != Time() || overdraft == 0ms) return;
  loop_.post([this] {
    warn(
        "throttling writes: the store's clients exceed its budget for uploads to etcd. Run 'vxs "
        "log' on the store to find them");
  });
}

void Proxy::change_leader(const std::string& member) {
  leader_ = member;
  is_leader_unreachable_ = false;
  leader_since_ = steady_now();
  for (Client& client : clients_) {
    if (client.upstream) {
      // A reply that has already arrived is valid, and spares the client an error.
      (void)receive_into(client.session.daemon.input, client.upstream->socket);
      close_upstream(client, leader_since_);
    }
    client.connect_at = {};
    client.timer.enable_after(0);
  }
}

/// Recreates a socket file that was removed, and resumes accepting after an error.
void Proxy::check_listener() {
  auto bound = process::listen_again(options_.socket_path, listener_.file());
  if (!bound) warn(bound.error().text());
  Descriptor old_socket;  // must outlive its event
  if (bound && bound->fd) old_socket = listener_.replace(*std::move(bound));
  accepting_ = loop_.readable(listener_.fd(), [this] { accept_client(); });
  accepting_.enable();
  listener_timer_.enable_after(kListenerCheckIntervalUs);
}

void Proxy::accept_client() {
  const bool is_full = clients_.size() >= kMaxProxyClients;
  Descriptor socket(is_full ? -1 : ::accept4(listener_.fd(), nullptr, nullptr, SOCK_CLOEXEC));
  if (!socket) {
    const int error = is_full ? EUSERS : errno;
    if (error == EAGAIN || error == EINTR || error == ECONNABORTED) return;
    warn(fmt::format("cannot accept a client: {} (connected clients: {})", std::strerror(error),
                     clients_.size()));
    return accepting_.disable();
  }
  Client& client = clients_.emplace_front(identify_client(socket, options_.host, command_names_),
                                          options_.request_timeout, steady_now());
  client.position = clients_.begin();
  client.own.readable =
      loop_.readable(socket.get(), [this, &client] { on_client_readable(client); });
  client.own.writable = loop_.writable(socket.get(), [this, &client] { serve(client); });
  client.own.socket = std::move(socket);
  client.timer = loop_.timer([this, &client] { serve(client); });
  serve(client);
}

void Proxy::on_client_readable(Client& client) {
  client.has_closed_input = !receive_into(client.session.client.input, client.own.socket);
  serve(client);
}

void Proxy::on_daemon_readable(Client& client) {
  if (!receive_into(client.session.daemon.input, client.upstream->socket)) {
    close_upstream(client, steady_now());
  }
  serve(client);
}

void Proxy::serve(Client& client) {
  ProxySession& session = client.session;
  const Time now = steady_now();
  if (!client.upstream && !leader_.empty() && now >= client.connect_at) connect(client, now);
  session.set_overdraft(overdraft_);
  // Draining the output buffer can unblock the session, so advance it again in that case.
  for (bool was_blocked = true; was_blocked;) {
    session.advance(now);
    was_blocked = !session.wants_daemon_input();
    send_from(session.client.output, client.own.socket);
    was_blocked = was_blocked && session.wants_daemon_input();
  }
  if (!session.unavailable_since()) is_leader_unreachable_ = false;
  if (session.take_replay_failure()) {
    spdlog::warn(
        "the journal no longer has the events that {} (pid {}) missed; firing each of its watches "
        "once instead",
        protocol::escaped(client.origin.command), client.origin.pid);
  }
  if (session.is_broken() ||
      (client.has_closed_input && session.is_idle() && session.client.output.empty())) {
    clients_.erase(client.position);
    return;
  }
  if (client.upstream && !session.is_connected()) close_upstream(client, now);
  if (client.upstream) {
    send_from(session.daemon.output, client.upstream->socket);
    set_enabled(client.upstream->readable, session.wants_daemon_input());
    set_enabled(client.upstream->writable, !session.daemon.output.empty());
  }
  set_enabled(client.own.readable, !client.has_closed_input && session.wants_client_input());
  set_enabled(client.own.writable, !session.client.output.empty());
  const bool will_connect = !client.upstream && !leader_.empty();
  const Time next = std::min(session.deadline(), will_connect ? client.connect_at : Time::max());
  if (next == Time::max()) return client.timer.disable();
  client.timer.enable_after(std::max(next - now, Time(0)).count());
}

void Proxy::connect(Client& client, Time now) {
  Upstream upstream = options_.connect(leader_);
  if (!upstream.socket) return close_upstream(client, now);
  const int fd = upstream.socket.get();
  client.carrier = std::move(upstream.carrier);
  client.upstream = {
      .socket = std::move(upstream.socket),
      .readable = loop_.readable(fd, [this, &client] { on_daemon_readable(client); }),
      .writable = loop_.writable(fd, [this, &client] { serve(client); })};
  client.session.connect();
}

void Proxy::close_upstream(Client& client, Time now) {
  client.session.close(now);
  client.upstream.reset();
  client.carrier.reset();
  const Time outage = now - std::max(*client.session.unavailable_since(), leader_since_);
  client.connect_at = now + std::clamp(outage / 10, kMinReconnectDelay, kMaxReconnectDelay);
  if (outage < options_.request_timeout) return;
  is_leader_unreachable_ = true;
  warn(fmt::format(
      "cannot reach the store on {}; requests fail with EBUSY. Run 'vxs pool', and check that "
      "host's address, its firewall and its certificate",
      leader_));
}

void Proxy::warn(const std::string& message) {
  const auto line =
      limiter_.filter(std::hash<std::string>()(message) % 16,
                      logging::RateLimiter::to_time_point(steady_now().count()), message);
  if (line) spdlog::warn("{}", *line);
}

}  // namespace vxs::replication
