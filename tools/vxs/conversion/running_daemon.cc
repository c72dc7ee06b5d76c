#include "tools/vxs/conversion/running_daemon.hh"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "tools/vxs/ingest/dump.hh"

extern "C" {  // xenstore.h has no C++ linkage guard.
#include <xenstore.h>
}

namespace vxs::tools {
namespace {

using ProgressCounter = std::atomic<std::uint64_t>;

/// Runs `work` on another thread, because libxenstore has no timeouts, and abandons that thread if
/// its counter stops increasing. `work` must therefore own its data.
Result<void> run_with_store(const std::string& socket,
                            std::function<Result<void>(xs_handle*, ProgressCounter&)> work) {
  const auto progress = std::make_shared<ProgressCounter>(0);
  std::packaged_task<Result<void>()> task([socket, progress, work = std::move(work)] {
    const auto handle = client::open_store(socket);
    return handle ? work(handle->get(), *progress) : tl::make_unexpected(handle.error());
  });
  auto result = task.get_future();
  std::thread thread(std::move(task));
  for (std::uint64_t seen = 0;
       result.wait_for(client::kReplyTimeout) != std::future_status::ready;) {
    const std::uint64_t reached = *progress;
    if (std::exchange(seen, reached) != reached) continue;
    thread.detach();
    return io_error(fmt::format("the daemon at {} has stopped replying", socket), ETIMEDOUT);
  }
  thread.join();
  return result.get();
}

/// Asks the daemon itself: a pid file can be stale, and the process that created the socket has
/// usually exited. Only oxenstored acknowledges an unknown command.
Result<bool> is_oxenstored(const std::string& socket) {
  const auto is_acknowledged = std::make_shared<bool>(false);
  VXS_TRY(run_with_store(socket, [is_acknowledged](xs_handle* handle, ProgressCounter&) {
    std::string command = "vxs-identify", data;
    const client::MallocPtr<char> reply(xs_control_command(handle, command.data(), data.data(), 0));
    *is_acknowledged = reply && std::string_view(reply.get()) == "OK";
    return Result<void>();
  }));
  return *is_acknowledged;
}

protocol::PermEntry to_perm_entry(const xs_permissions& entry) {
  using protocol::Access;
  const bool can_read = (entry.perms & XS_PERM_READ) != 0;
  const Access writable = can_read ? Access::kBoth : Access::kWrite;
  const Access other = can_read ? Access::kRead : Access::kNone;
  return {.domid = static_cast<DomId>(entry.id),
          .access = (entry.perms & XS_PERM_WRITE) != 0 ? writable : other};
}

/// Adds one node to `tree`, and its children to `pending`. Returns an errno value, or 0.
int copy_present_node(xs_handle* handle, const std::string& path, PresentTree& tree,
                      std::vector<std::string>& pending) {
  unsigned size = 0, count = 0;
  if (path != "/") {
    const client::MallocPtr<void> value(xs_read(handle, XBT_NULL, path.c_str(), &size));
    if (!value) return errno;
    const client::MallocPtr<xs_permissions> listed(
        xs_get_permissions(handle, XBT_NULL, path.c_str(), &count));
    if (!listed) return errno;
    std::vector<protocol::PermEntry> entries(count);
    std::transform(listed.get(), listed.get() + count, entries.begin(), to_perm_entry);
    if (!ingest::add_listed_node(tree.state, path, {static_cast<const char*>(value.get()), size},
                                 entries))
      return EINVAL;
  }
  const client::MallocPtr<char*> names(xs_directory(handle, XBT_NULL, path.c_str(), &count));
  if (!names) return errno;
  for (unsigned i = count; i-- > 0;) {
    const std::string name = names.get()[i];
    std::string child = fmt::format("{}/{}", path == "/" ? "" : path, name);
    if (child.starts_with("/@")) continue;  // oxenstored lists the special nodes.
    if (!name.empty() && name.find('/') == std::string::npos && ingest::absolute_path(child, 0)) {
      pending.push_back(std::move(child));
    } else {
      ++tree.skipped;
    }
  }
  return 0;
}

}  // namespace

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
  return std::optional(std::move(log));
}

Result<std::shared_ptr<PresentTree>> read_present_tree(const std::string& socket) {
  auto tree = std::make_shared<PresentTree>();
  const auto copy = [tree, socket](xs_handle* handle, ProgressCounter& progress) -> Result<void> {
    for (std::vector<std::string> pending{"/"}; !pending.empty(); ++progress) {
      if (tree->state.bytes() > ingest::WorkingTree::kMaxBytes) {
        tree->skipped += pending.size();
        break;
      }
      const std::string path = std::move(pending.back());
      pending.pop_back();
      const int error = copy_present_node(handle, path, *tree, pending);
      // libxenstore reports the end of the stream as EBADF.
      if (error == EBADF || error == EPIPE || error == ECONNRESET)
        return io_error(fmt::format("the daemon at {} closed the connection", socket), ECONNRESET);
      if (error != 0 && path == "/") return os_error("cannot list the nodes at", socket, error);
      if (error != 0 && error != ENOENT) ++tree->skipped;
    }
    return {};
  };
  VXS_TRY(run_with_store(socket, copy));
  return tree;
}

}  // namespace vxs::tools
