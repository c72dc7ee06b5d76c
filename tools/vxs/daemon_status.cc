#include "tools/vxs/daemon_status.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <functional>
#include <future>
#include <string_view>
#include <thread>

#include "store/base/read_text.hh"
#include "tools/vxs/context/live_store.hh"
#include "tools/vxs/open_store.hh"

extern "C" {  // xenstore.h has no C++ linkage guard.
#include <xenstore.h>

#include "store/base/result.hh"
}

namespace vxs::tools {
namespace {

using QueryResult = Result<std::string, std::string>;

DaemonStatus parse_status(std::string_view text) {
  DaemonStatus status;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    const std::size_t colon = line.find(": ");
    if (colon == std::string_view::npos) continue;
    status.emplace_back(line.substr(0, colon), line.substr(colon + 2));
  }
  return status;
}

/// Returns the common prefix of the errors that is_unresponsive_error() recognises.
std::string unresponsive_error_prefix(const std::string& socket) {
  return fmt::format("the daemon at {} ", socket);
}

std::string timeout_error(const std::string& socket, std::chrono::milliseconds timeout) {
  const auto lease_socket = std::filesystem::path(socket).replace_filename("lease");
  std::error_code ignored;
  return fmt::format("{}did not reply within {} s{}", unresponsive_error_prefix(socket),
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
  return tl::make_unexpected(timeout_error(socket, timeout));
}

}  // namespace

std::vector<DomId> parse_domain_list(std::string_view text) {
  constexpr std::string_view kPrefix = "dom";
  std::vector<DomId> domids;
  while (text.starts_with(kPrefix)) {
    text.remove_prefix(kPrefix.size());
    const std::size_t end = std::min(text.find(' '), text.size());
    DomId domid = 0;
    if (std::from_chars(text.data(), text.data() + end, domid).ec != std::errc()) break;
    domids.push_back(domid);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return domids;
}

std::string not_vxenstored_error(const std::string& socket) {
  return fmt::format("the Xenstore daemon at {} is not vxenstored", socket);
}

bool is_unresponsive_error(const std::string& error, const std::string& socket) {
  return error.starts_with(unresponsive_error_prefix(socket));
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
        if (unknown) return tl::make_unexpected(not_vxenstored_error(socket));
        if (text) return std::string(text.get());
        const int error = errno;
        // libxenstore reports the end of the stream as EBADF.
        if (error == EBADF || error == EPIPE || error == ECONNRESET) {
          return tl::make_unexpected(unresponsive_error_prefix(socket) + "closed the connection");
        }
        return tl::make_unexpected(fmt::format(
            "{}rejected {}: {}", unresponsive_error_prefix(socket), command, std::strerror(error)));
      });
}

std::string query_domain_name(const std::string& socket, std::uint64_t domid) {
  const auto name = query_with_timeout(
      socket, kReplyTimeout,
      [domid](xs_handle* handle) -> QueryResult { return read_domain_name(handle, domid); });
  return name.value_or("");
}

std::string read_domain_name(xs_handle* store, std::uint64_t domid) {
  const auto name = read_node(store, fmt::format("/local/domain/{}/name", domid));
  return name ? name->value_or("") : "";
}

std::optional<DaemonStatus> read_replicator_status(const std::string& socket) {
  namespace fs = std::filesystem;
  constexpr std::chrono::seconds kStaleAfter{10};  // The replicator writes it every second.
  const fs::path path = fs::path(socket).replace_filename(kReplicatorStatusName);
  const auto text = read_text(path);
  std::error_code error;
  const auto modified = fs::last_write_time(path, error);
  if (!text || error) return std::nullopt;
  const auto age =
      std::chrono::duration_cast<std::chrono::seconds>(fs::file_time_type::clock::now() - modified);
  if (age < kStaleAfter) return parse_status(*text);
  return DaemonStatus{{"error", fmt::format("vxenstored-replicate has not updated its status "
                                            "for {} s",
                                            age.count())}};
}

Result<DaemonStatus, std::string> query_daemon_status(const std::string& socket,
                                                      std::chrono::milliseconds timeout) {
  const auto text = VXS_TRY(send_control_command(socket, "vxs-status", {}, timeout));
  DaemonStatus status = parse_status(text);
  if (std::ranges::none_of(status, [](const auto& line) { return line.first == "version"; })) {
    return tl::make_unexpected(not_vxenstored_error(socket));
  }
  return status;
}

}  // namespace vxs::tools
