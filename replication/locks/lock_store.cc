#include "replication/locks/lock_store.hh"

#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <set>
#include <thread>
#include <vector>

#include "protocol/wire.hh"
#include "store/base/descriptor.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/unix_socket.hh"

namespace vxs::replication {
namespace {

using protocol::MessageType;

/// The result of a step that can be retried. The error is the name of a Xenstore error, such as
/// "ENOENT", or a description of a failed connection.
template <typename T>
using Attempt = Result<T, std::string>;

constexpr const char* kNoReply = "no reply";

tl::unexpected<std::string> connection_error(int code) {
  return tl::unexpected(std::generic_category().message(code));
}

/// A connection with one open transaction. The destructor discards an uncommitted transaction.
class LockTransaction {
 public:
  static Attempt<LockTransaction> start(const std::string& socket, LockStore::Deadline deadline) {
    auto fd = connect_unix(socket, SOCK_STREAM);
    if (!fd) return connection_error(fd.error());
    LockTransaction transaction(*std::move(fd), deadline);
    const std::string reply = VXS_TRY(transaction.call(MessageType::kTransactionStart, ""));
    std::string_view text = reply;
    transaction.id_ = consume_integer<std::uint32_t>(text).value_or(0);
    if (transaction.id_ == 0) return connection_error(EPROTO);
    return transaction;
  }

  /// Returns "" if the node does not exist.
  Attempt<std::string> read(const std::string& path) {
    auto value = call(MessageType::kRead, path);
    if (!value && value.error() == "ENOENT") return std::string();
    return value;
  }

  Attempt<std::vector<std::string>> children(const std::string& path) {
    std::vector<std::string> names;
    for (std::size_t offset = 0;;) {
      const auto reply = call(MessageType::kDirectoryPart, path, std::to_string(offset) + '\0');
      if (!reply && reply.error() == "ENOENT" && offset == 0) return names;
      if (!reply) return tl::unexpected(reply.error());
      // The reply holds the generation, some names, and an empty name at the end of the list.
      std::string_view part = *reply;
      consume_until(part, '\0');
      if (part.empty()) return connection_error(EPROTO);
      while (!part.empty()) {
        const std::string_view name = consume_until(part, '\0');
        if (name.empty()) return names;
        names.emplace_back(name);
        offset += name.size() + 1;
      }
    }
  }

  /// Sends `argument`, a NUL and `data`, and returns the payload of the reply.
  Attempt<std::string> call(MessageType type, const std::string& argument,
                            const std::string& data = {}) {
    std::string frame;
    if (!protocol::append_frame(frame, type, 0, id_, argument + '\0' + data)) {
      return connection_error(E2BIG);
    }
    // The socket's buffer is empty, so it accepts the whole frame.
    const ssize_t sent = ::send(fd_.get(), frame.data(), frame.size(), MSG_NOSIGNAL);
    if (sent != std::ssize(frame)) return connection_error(sent < 0 ? errno : EMSGSIZE);
    for (std::string received;;) {
      const protocol::DecodeResult reply = protocol::decode_frame(received);
      if (reply.status == protocol::DecodeStatus::kNeedMore) {
        VXS_TRY(receive(received));
        continue;
      }
      if (reply.status == protocol::DecodeStatus::kTooLong) return connection_error(EPROTO);
      std::string_view payload = reply.payload;
      if (reply.header.type == static_cast<std::uint32_t>(type)) return std::string(payload);
      return tl::unexpected(std::string(consume_until(payload, '\0')));
    }
  }

 private:
  LockTransaction(Descriptor fd, LockStore::Deadline deadline)
      : fd_(std::move(fd)), deadline_(deadline) {}

  Attempt<void> receive(std::string& buffer) {
    const auto remaining =
        std::chrono::ceil<std::chrono::milliseconds>(deadline_ - std::chrono::steady_clock::now());
    if (remaining.count() <= 0) return tl::unexpected(kNoReply);
    pollfd readable{.fd = fd_.get(), .events = POLLIN, .revents = 0};
    if (::poll(&readable, 1, static_cast<int>(remaining.count())) <= 0) return {};
    std::array<char, protocol::kMaxPayload> chunk{};
    const ssize_t size = ::recv(fd_.get(), chunk.data(), chunk.size(), 0);
    if (size <= 0) return connection_error(size < 0 ? errno : ECONNRESET);
    buffer.append(chunk.data(), static_cast<std::size_t>(size));
    return {};
  }

  Descriptor fd_;
  LockStore::Deadline deadline_;
  std::uint32_t id_ = 0;
};

std::string lock_path(const std::string& disk) {
  return fmt::format("{}/{}", kLockDirectory, disk);
}

/// Returns the node that has a child for each disk that `host` holds. Several hosts may share it,
/// because host names can contain characters that paths cannot.
std::string host_index_path(std::string host) {
  std::ranges::replace_if(
      host, [](unsigned char c) { return c > 127 || (std::isalnum(c) == 0 && c != '-'); }, '_');
  return "/disk-locks-by-host/" + host;
}

std::set<std::string> index_entries(const std::string& disk, const Holders& holders) {
  std::set<std::string> paths;
  for (const Holder& holder : holders) paths.insert(host_index_path(holder.host) + "/" + disk);
  return paths;
}

Attempt<void> update_index(LockTransaction& transaction, const std::set<std::string>& before,
                           const std::set<std::string>& after) {
  for (const std::string& path : before) {
    if (after.contains(path)) continue;
    const auto removed = transaction.call(MessageType::kRm, path);
    if (!removed && removed.error() != "ENOENT") return tl::unexpected(removed.error());
  }
  for (const std::string& path : after) {
    if (!before.contains(path)) VXS_TRY(transaction.call(MessageType::kWrite, path));
  }
  return {};
}

/// Calls `body` with a new transaction until it succeeds or the deadline passes.
Result<void> retry_transaction(const std::string& socket, LockStore::Deadline deadline,
                               const std::function<Attempt<void>(LockTransaction&)>& body) {
  for (;;) {
    auto transaction = LockTransaction::start(socket, deadline);
    const Attempt<void> outcome =
        transaction ? body(*transaction) : tl::unexpected(transaction.error());
    if (outcome) return {};
    const std::chrono::milliseconds pause(outcome.error() == "EAGAIN" ? 1 : 50);
    if (std::chrono::steady_clock::now() + pause >= deadline) {
      return io_error(
          fmt::format("the HA store at {} is unavailable ({})", socket, outcome.error()));
    }
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace

Result<LockTable> LockStore::list(const std::string& host) const {
  LockTable table;
  VXS_TRY(retry_transaction(socket_, deadline_, [&](LockTransaction& transaction) -> Attempt<void> {
    table.clear();
    const auto disks =
        VXS_TRY(transaction.children(host.empty() ? kLockDirectory : host_index_path(host)));
    for (const std::string& disk : disks) {
      const std::string value = VXS_TRY(transaction.read(lock_path(disk)));
      table[disk] = parse_holders(value);
    }
    return {};
  }));
  return table;
}

Result<void> LockStore::update(const std::string& disk,
                               const std::function<Result<void>(Holders&)>& change) const {
  const std::string path = lock_path(disk);
  Result<void> outcome;
  VXS_TRY(retry_transaction(socket_, deadline_, [&](LockTransaction& transaction) -> Attempt<void> {
    const std::string before = VXS_TRY(transaction.read(path));
    auto holders = parse_holders(before);
    if (!holders) {
      outcome = damaged(fmt::format("the lock {} in the HA store is malformed", path));
      return {};
    }
    const std::set<std::string> indexed = index_entries(disk, *holders);
    outcome = change(*holders);
    if (!outcome) return {};
    if (const std::string after = format_holders(*holders); after != before) {
      VXS_TRY(
          transaction.call(after.empty() ? MessageType::kRm : MessageType::kWrite, path, after));
      VXS_TRY(update_index(transaction, indexed, index_entries(disk, *holders)));
    }
    // Commit even without a change, to confirm that the value was current.
    VXS_TRY(transaction.call(MessageType::kTransactionEnd, "T"));
    return {};
  }));
  return outcome;
}

}  // namespace vxs::replication
