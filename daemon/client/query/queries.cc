#include "daemon/client/query/queries.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <functional>
#include <future>
#include <set>
#include <string_view>
#include <thread>
#include <tuple>
#include <utility>

#include "daemon/client/lease_protocol.hh"
#include "daemon/client/query/open_store.hh"
#include "store/base/result.hh"
#include "store/xen/paths.hh"

extern "C" {  // xenstore.h has no C++ linkage guard.
#include <xenstore.h>
}

namespace vxs::client {
namespace {

using QueryResult = Result<std::string>;

std::string timeout_error(const std::string& socket, std::chrono::milliseconds timeout) {
  const auto lease_socket = std::filesystem::path(socket).replace_filename(kLeaseSocketName);
  std::error_code ignored;
  return fmt::format("the daemon at {} did not reply within {} s{}", socket,
                     std::chrono::duration_cast<std::chrono::seconds>(timeout).count(),
                     std::filesystem::exists(lease_socket, ignored)
                         ? ": an HA store does not reply while etcd has no quorum; "
                           "see the log of vxenstored-replicate"
                         : "");
}

/// Runs `query` on a detached thread, because libxenstore has no timeouts. After a timeout the
/// thread lives on until the reply arrives or the program exits.
QueryResult query_with_timeout(const std::string& socket, std::chrono::milliseconds timeout,
                               std::function<QueryResult(xs_handle*)> query) {
  std::promise<QueryResult> promise;
  std::future<QueryResult> reply = promise.get_future();
  std::thread([promise = std::move(promise), socket, query = std::move(query)]() mutable {
    const auto handle = open_store(socket);
    promise.set_value(handle ? query(handle->get()) : tl::make_unexpected(handle.error()));
  }).detach();
  if (reply.wait_for(timeout) == std::future_status::ready) return reply.get();
  return io_error(timeout_error(socket, timeout), ETIMEDOUT);
}

/// Reads a list whose pages are selected by position. Positions can shift between two pages, so
/// entries with the same `key_of` are returned once.
template <typename Entry>
Result<std::vector<Entry>> query_by_position(const std::string& socket, const char* command,
                                             const auto& key_of) {
  std::vector<Entry> entries;
  std::set<decltype(key_of(Entry()))> seen;
  for (std::uint64_t first = 0;;) {
    const std::string text =
        VXS_TRY(send_control_command(socket, command, std::to_string(first) + '\0'));
    auto page = VXS_TRY(Page<Entry>::parse(text));
    for (Entry& entry : page.entries) {
      if (seen.insert(key_of(entry)).second) entries.push_back(std::move(entry));
    }
    if (!page.next || *page.next <= first) return entries;
    first = *page.next;
  }
}

tl::unexpected<Error> not_vxenstored_error(const std::string& socket) {
  return io_error(fmt::format("the Xenstore daemon at {} is not vxenstored", socket),
                  EPROTONOSUPPORT);
}

}  // namespace

bool is_stock_daemon_error(const Error& error) { return error.code == EPROTONOSUPPORT; }

bool is_unresponsive_error(const Error& error) {
  return error.code == ETIMEDOUT || error.code == ECONNRESET || error.code == EPROTO;
}

QueryResult send_control_command(const std::string& socket, const std::string& command,
                                 const std::string& arguments, std::chrono::milliseconds timeout) {
  return query_with_timeout(
      socket, timeout, [socket, command, arguments](xs_handle* handle) -> QueryResult {
        // libxenstore takes non-const pointers but does not write to them.
        std::string name = command;
        std::string data = arguments;
        const MallocPtr<char> text(xs_control_command(handle, name.data(), data.data(),
                                                      static_cast<unsigned int>(data.size())));
        // oxenstored replies "OK" to an unknown command; C xenstored returns an error.
        const bool unknown =
            text ? std::string_view(text.get()) == "OK" : errno == EINVAL || errno == ENOSYS;
        if (unknown) return not_vxenstored_error(socket);
        if (text) return std::string(text.get());
        const int error = errno;
        // libxenstore reports the end of the stream as EBADF.
        if (error == EBADF || error == EPIPE || error == ECONNRESET) {
          return io_error(fmt::format("the daemon at {} closed the connection", socket),
                          ECONNRESET);
        }
        return io_error(
            fmt::format("the daemon at {} rejected {}: {}", socket, command, std::strerror(error)),
            EPROTO);
      });
}

Result<void> write_node(const std::string& socket, const std::string& path,
                        const std::string& value) {
  const auto write = [path, value](xs_handle* handle) -> QueryResult {
    if (xs_write(handle, XBT_NULL, path.c_str(), value.data(), static_cast<unsigned>(value.size())))
      return "";
    return os_error("cannot write", path, errno);
  };
  VXS_TRY(query_with_timeout(socket, kReplyTimeout, write));
  return {};
}

std::string query_domain_name(const std::string& socket, std::uint64_t domid) {
  const auto name = query_with_timeout(
      socket, kReplyTimeout,
      [domid](xs_handle* handle) -> QueryResult { return read_domain_name(handle, domid); });
  return name.value_or("");
}

std::string read_domain_name(xs_handle* store, std::uint64_t domid) {
  const auto name = read_node(store, xen::domain_path(static_cast<DomId>(domid), "name"));
  return name ? name->value_or("") : "";
}

Result<Status> query_daemon_status(const std::string& socket, std::chrono::milliseconds timeout,
                                   Publish publish) {
  const std::string arguments =
      publish == Publish::kNo ? std::string(kNoPublishArgument) + '\0' : "";
  const std::string reply =
      VXS_TRY(send_control_command(socket, kStatusCommand, arguments, timeout));
  Status status = parse_status(reply);
  if (!status.version) return not_vxenstored_error(socket);
  return status;
}

Result<std::vector<DomainUsage>> query_domain_usage(const std::string& socket,
                                                    std::optional<DomId> domid) {
  std::vector<DomainUsage> domains;
  for (std::uint64_t first = domid.value_or(0);;) {
    const std::string arguments = std::to_string(first) + '\0';
    const std::string text = VXS_TRY(send_control_command(socket, kQuotaCommand, arguments));
    auto page = VXS_TRY(Page<DomainUsage>::parse(text));
    for (DomainUsage& domain : page.entries) {
      if (!domid || domain.domid == *domid) domains.push_back(std::move(domain));
    }
    if (domid || !page.next || page.entries.empty()) return domains;
    first = *page.next;
  }
}

Result<std::vector<OwnedSubtree>> query_owned_subtrees(const std::string& socket, DomId domid) {
  const std::string text =
      VXS_TRY(send_control_command(socket, kNodesCommand, std::to_string(domid) + '\0'));
  auto page = VXS_TRY(Page<OwnedSubtree>::parse(text));
  return std::move(page.entries);
}

Result<std::vector<ClientActivity>> query_client_activity(const std::string& socket) {
  return query_by_position<ClientActivity>(socket, kClientsCommand, [](const auto& client) {
    return std::tuple(client.domid, client.command);
  });
}

Result<std::vector<SocketHolder>> query_socket_holders(const std::string& socket) {
  return query_by_position<SocketHolder>(socket, kSocketsCommand, [](const auto& holder) {
    return std::tuple(holder.pid, holder.command);
  });
}

Result<std::vector<OpenTransaction>> query_open_transactions(const std::string& socket) {
  return query_by_position<OpenTransaction>(socket, kTransactionsCommand, [](const auto& open) {
    return std::tuple(open.connection, open.id);
  });
}

Result<std::vector<Watcher>> query_watchers(const std::string& socket, const std::string& path) {
  std::vector<Watcher> watchers;
  for (std::uint64_t first = 0;;) {
    const std::string arguments = path + '\0' + std::to_string(first) + '\0';
    const std::string text = VXS_TRY(send_control_command(socket, kWatchesCommand, arguments));
    auto page = VXS_TRY(Page<Watcher>::parse(text));
    for (Watcher& watcher : page.entries) watchers.push_back(std::move(watcher));
    if (!page.next) return watchers;
    // If a line does not fit into a reply, the daemon returns the same index again. Skip that
    // watch.
    first = std::max(*page.next, first + 1);
  }
}

}  // namespace vxs::client
