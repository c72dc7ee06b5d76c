#include "daemon/client/copies.hh"

#include <fmt/format.h>

#include <filesystem>
#include <set>

#include "daemon/config/runtime_directory.hh"
#include "store/base/packet.hh"
#include "store/base/text.hh"
#include "store/base/unix_socket.hh"

namespace vxs::client {
namespace {

/// The service reports progress every second.
constexpr int kCopyServiceTimeoutMs = 15'000;

Result<std::string> call_copy_service(const CopyPaths& paths, CopyPacket request,
                                      const std::string& argument,
                                      const std::function<void(std::string_view)>& progress) {
  const char* const hint = "see 'systemctl status vxenstored-replicate'";
  const auto socket = connect_unix(paths.service_socket(), SOCK_SEQPACKET);
  if (!socket) {
    return with_hint(os_error("cannot connect to vxenstored-replicate", socket.error()),
                     socket.error() == EACCES ? "run this command as root" : hint);
  }
  (void)send_packet(socket->get(), static_cast<char>(request) + argument);
  std::string buffer(std::size_t{64} << 10, '\0');
  for (pollfd input{socket->get(), POLLIN, 0}; ::poll(&input, 1, kCopyServiceTimeoutMs) != 0;) {
    Descriptor unused;
    const auto size = receive_packet(socket->get(), buffer, unused);
    if (!size && size.error() == EAGAIN) continue;
    if (size.value_or(0) == 0) break;
    std::string_view text(buffer.data() + 1, *size - 1);
    const auto kind = static_cast<CopyPacket>(buffer.front());
    if (kind == CopyPacket::kDone) return std::string(text);
    if (kind == CopyPacket::kFailed) {
      std::string cause(consume_until(text, '\n'));
      return rejected(std::move(cause), std::string(text));
    }
    if (progress) progress(text);
  }
  return rejected("vxenstored-replicate did not reply", hint);
}

}  // namespace

std::string CopyPaths::run_directory() const {
  return config::runtime_directory(std::filesystem::path(daemon_socket).parent_path()) + "/copies";
}

std::string CopyPaths::service_socket() const { return run_directory() + ".socket"; }

std::string CopyPaths::copy(const std::string& host) const {
  return fmt::format("{}/{}.git", directory, host);
}

std::string CopyPaths::find(const std::string& host) const {
  if (host.find('/') != std::string::npos) return {};
  std::error_code ignored;
  return std::filesystem::exists(copy(host) + "/refs/heads/main", ignored) ? copy(host) : "";
}

std::vector<std::string> CopyPaths::hosts() const {
  std::set<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    if (entry->path().extension() == ".git") names.insert(entry->path().stem());
  }
  return {names.begin(), names.end()};
}

Result<HostCopy> request_copy(const CopyPaths& paths, const std::string& host,
                              const std::function<void(std::string_view)>& progress) {
  const auto reply = call_copy_service(paths, CopyPacket::kFetch, host, progress);
  HostCopy copy{.directory = paths.find(host), .warning = reply ? "" : reply.error().message};
  if (!copy.directory.empty()) return copy;
  return not_found(fmt::format("cannot read the history of {}: {}", host,
                               reply ? "there is no copy in " + paths.directory : copy.warning),
                   reply ? "see 'vxs pool copies'" : reply.error().hint);
}

std::vector<std::string> hosts_with_history(const CopyPaths& paths) {
  const auto reply = call_copy_service(paths, CopyPacket::kHosts, "", {});
  if (!reply) return paths.hosts();
  const auto names = split_lines(*reply);
  return {names.begin(), names.end()};
}

RemovedHosts removed_hosts(const CopyPaths& paths) {
  const std::string reply = call_copy_service(paths, CopyPacket::kRemoved, "", {}).value_or("");
  RemovedHosts hosts;
  for (std::string_view line : split_lines(reply)) {
    if (line == "all replied") hosts.is_complete = true;
    if (consume_prefix(line, "removed ")) hosts.names.emplace_back(line);
  }
  return hosts;
}

Result<std::vector<std::string>> hosts_without_vm(const CopyPaths& paths, const std::string& vm) {
  const std::string reply = VXS_TRY(call_copy_service(paths, CopyPacket::kSearch, vm, {}));
  const auto names = split_lines(reply);
  return std::vector<std::string>(names.begin(), names.end());
}

}  // namespace vxs::client
