#include "tools/vxs/conversion/running_daemon.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <thread>
#include <utility>
#include <vector>

#include "daemon/client/query/queries.hh"
#include "protocol/wire.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/unix_socket.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/ingest/dump.hh"

namespace vxs::tools {
namespace {

using protocol::MessageType;

/// A client without libxenstore, which has no timeouts, and which closes the connection when
/// oxenstored sends a directory listing of more than 4,096 bytes.
class WireConnection {
 public:
  /// The payload, or the name of the daemon's error.
  using Reply = Result<std::string, std::string>;

  static Result<WireConnection> open(const std::string& address) {
    if (address == kXenbusDevice || address == "/proc/xen/xenbus") {
      Descriptor device(::open(address.c_str(), O_RDWR | O_CLOEXEC));
      if (!device) return os_error("cannot connect to", address, errno);
      return WireConnection(address, std::move(device));
    }
    const auto deadline = std::chrono::steady_clock::now() + client::kReplyTimeout;
    while (std::chrono::steady_clock::now() < deadline) {
      auto socket = connect_unix(address, SOCK_STREAM);
      if (socket) return WireConnection(address, *std::move(socket));
      if (socket.error() != EAGAIN) return os_error("cannot connect to", address, socket.error());
      std::this_thread::sleep_for(std::chrono::milliseconds(10));  // The backlog is full.
    }
    return timeout_error(address);
  }

  /// Appends the final NUL to `arguments`. Fails only if the connection is no longer usable.
  Result<Reply> call(MessageType type, const std::string& arguments) {
    constexpr std::size_t kMaxReplyBytes = std::size_t{64} << 20U;
    std::string request;
    if (!protocol::append_frame(request, type, 0, 0, arguments + '\0')) return refusal("E2BIG");
    // The previous request has been answered, so this one fits into the buffer.
    ssize_t sent = ::send(descriptor_.get(), request.data(), request.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno == ENOTSOCK)
      sent = ::write(descriptor_.get(), request.data(), request.size());
    if (std::cmp_not_equal(sent, request.size())) return closed_error();
    const std::string header_bytes = VXS_TRY(receive(protocol::kHeaderSize));
    const protocol::Header header = protocol::decode_frame(header_bytes).header;
    if (header.len > kMaxReplyBytes)
      return io_error(fmt::format("the daemon at {} sent an invalid reply", address_), EPROTO);
    std::string payload = VXS_TRY(receive(header.len));
    if (header.type != static_cast<std::uint32_t>(type))
      return refusal(payload.substr(0, payload.find('\0')));
    return Result<Reply>(tl::in_place, std::move(payload));
  }

  static Result<Reply> refusal(std::string error) {
    return Result<Reply>(tl::in_place, tl::unexpect, std::move(error));
  }

 private:
  WireConnection(std::string address, Descriptor descriptor)
      : address_(std::move(address)), descriptor_(std::move(descriptor)) {}

  static tl::unexpected<Error> timeout_error(const std::string& address) {
    return io_error(fmt::format("the daemon at {} has stopped replying", address), ETIMEDOUT);
  }
  [[nodiscard]] tl::unexpected<Error> closed_error() const {
    return io_error(fmt::format("the daemon at {} closed the connection", address_), ECONNRESET);
  }

  Result<std::string> receive(std::size_t size) {
    std::string bytes(size, '\0');
    for (std::size_t done = 0; done < size;) {
      pollfd input{descriptor_.get(), POLLIN, 0};
      const int ready = ::poll(&input, 1, static_cast<int>(client::kReplyTimeout.count()));
      if (ready == 0) return timeout_error(address_);
      const ssize_t count = ready < 0 ? -1 : ::read(input.fd, bytes.data() + done, size - done);
      if (count < 0 && (errno == EINTR || errno == EAGAIN)) continue;
      if (count <= 0) return closed_error();
      done += static_cast<std::size_t>(count);
    }
    return bytes;
  }

  std::string address_;
  Descriptor descriptor_;
};

/// Returns the names of the children, each followed by a NUL.
Result<WireConnection::Reply> list_present_node(WireConnection& connection,
                                                const std::string& path) {
  auto whole = connection.call(MessageType::kDirectory, path);
  if (!whole || whole->has_value() || whole->error() != "E2BIG") return whole;
  // Each part starts with the node's generation, and the last one ends with an empty name.
  constexpr int kMaxRestarts = 16;
  std::string names, generation;
  for (int restarts = 0; restarts <= kMaxRestarts;) {
    auto reply =
        connection.call(MessageType::kDirectoryPart, path + '\0' + std::to_string(names.size()));
    if (!reply || !reply->has_value()) return reply;
    std::string_view part = **reply;
    const std::string_view current = consume_until(part, '\0');
    if (part.empty()) break;
    if (!names.empty() && current != generation) {
      names.clear();
      ++restarts;
      continue;
    }
    generation = current;
    names += part;
    if (part.size() == 1 || part[part.size() - 2] == '\0') {
      names.pop_back();
      return Result<WireConnection::Reply>(tl::in_place, std::move(names));
    }
  }
  return WireConnection::refusal("EAGAIN");
}

/// Adds one node to `tree`, and its children to `pending`. Returns the name of an error, or "".
Result<std::string> copy_present_node(WireConnection& connection, const std::string& path,
                                      PresentTree& tree, std::vector<std::string>& pending) {
  if (path != "/") {
    const auto value = VXS_TRY(connection.call(MessageType::kRead, path));
    if (!value) return value.error();
    const auto perms = VXS_TRY(connection.call(MessageType::kGetPerms, path));
    if (!perms) return perms.error();
    // oxenstored accepts any number as a domid. Such permissions remain unknown.
    const auto entries =
        protocol::parse_perm_entries(*perms).value_or(std::vector<protocol::PermEntry>());
    if (!ingest::add_listed_node(tree.state, path, *value, entries)) return std::string("EINVAL");
  }
  const auto names = VXS_TRY(list_present_node(connection, path));
  if (!names) return names.error();
  const auto first = std::ssize(pending);
  for (std::string_view rest = *names; !rest.empty();) {
    const std::string_view name = consume_until(rest, '\0');
    std::string child = fmt::format("{}/{}", path == "/" ? "" : path, name);
    if (child.starts_with("/@")) continue;  // oxenstored lists the special nodes.
    if (!name.empty() && name.find('/') == std::string::npos && ingest::absolute_path(child, 0)) {
      pending.push_back(std::move(child));
    } else {
      ++tree.skipped;
    }
  }
  std::reverse(pending.begin() + first, pending.end());
  return std::string();
}

}  // namespace

// Asks the daemon itself: a pid file can be stale, and the process that created the socket has
// usually exited. Only oxenstored acknowledges an unknown command.
Result<bool> is_oxenstored(const std::string& socket) {
  WireConnection connection = VXS_TRY(WireConnection::open(socket));
  const auto reply = VXS_TRY(connection.call(MessageType::kControl, "vxs-identify"));
  return reply && *reply == std::string_view("OK\0", 3);
}

Result<std::map<DomId, std::string>> list_present_guests(const std::string& socket) {
  WireConnection connection = VXS_TRY(WireConnection::open(socket));
  const std::string parent(xen::kDomainsPath);
  const auto names = VXS_TRY(list_present_node(connection, parent));
  if (!names) return io_error(fmt::format("cannot list {}: {}", parent, names.error()));
  std::map<DomId, std::string> guests;
  for (std::string_view rest = *names; !rest.empty();) {
    const DomId domid = parse_integer<DomId>(consume_until(rest, '\0')).value_or(0);
    auto name = VXS_TRY(connection.call(MessageType::kRead, xen::domain_path(domid, "name")));
    if (domid != 0 && name) guests.emplace(domid, *std::move(name));
  }
  return guests;
}

Result<std::string> find_access_log() {
  Result<std::string> found = not_found("oxenstored has no access log in /var/log/xen or /var/log");
  std::filesystem::file_time_type newest;
  for (const char* const path :
       {"/var/log/xen/xenstored-access.log", "/var/log/xenstored-access.log"}) {
    std::error_code error;
    const auto written = std::filesystem::last_write_time(path, error);
    if (!error && (!found || written > newest)) {
      found = std::string(path);
      newest = written;
    } else if (error && !found && error.value() != ENOENT) {
      found = os_error("cannot read", path, error.value());
    }
  }
  return found;
}

Result<std::optional<std::string>> find_current_access_log(const std::string& socket) {
  namespace fs = std::filesystem;
  if (!VXS_TRY(is_oxenstored(socket))) return std::optional<std::string>();
  std::string log = VXS_TRY(find_access_log());
  // The daemon creates its socket when it starts. If the clock has been set back since then, rely
  // on the query above, which has just been logged.
  std::error_code ignored;
  const fs::file_time_type now = fs::file_time_type::clock::now();
  fs::file_time_type started = fs::last_write_time(socket, ignored);
  if (started > now) started = now - std::chrono::minutes(1);
  if (fs::last_write_time(log, ignored) < started)
    return not_found(log + " has not been written since oxenstored started");
  if (const fs::space_info space = fs::space(log, ignored); space.free == 0 && space.capacity != 0)
    return not_found("the filesystem of " + log + " is full, so the log has stopped");
  return std::optional(std::move(log));
}

Result<std::unique_ptr<PresentTree>> read_present_tree(
    const std::string& socket, const std::function<void(std::string_view activity)>& on_progress) {
  WireConnection connection = VXS_TRY(WireConnection::open(socket));
  auto tree = std::make_unique<PresentTree>();
  for (std::vector<std::string> pending{"/"}; !pending.empty();) {
    if (tree->state.bytes() > ingest::WorkingTree::kMaxBytes) {
      tree->skipped += pending.size();
      break;
    }
    const std::string path = std::move(pending.back());
    pending.pop_back();
    if (on_progress) on_progress("reading " + path);
    const std::string error = VXS_TRY(copy_present_node(connection, path, *tree, pending));
    if (!error.empty() && path == "/")
      return io_error(fmt::format("cannot list the nodes at {}: {}", socket, error));
    if (!error.empty() && error != "ENOENT") ++tree->skipped;
  }
  return tree;
}

}  // namespace vxs::tools
