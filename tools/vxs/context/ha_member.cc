#include "tools/vxs/context/ha_member.hh"

#include <fmt/format.h>

#include <filesystem>

#include "daemon/client/query/queries.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

constexpr const char* kHaRunDirName = "vxenstored-ha";
/// An HA store's daemon gets less time than the host's own, so that both fit into one scrape.
constexpr std::chrono::milliseconds kHaReplyTimeout{2000};

}  // namespace

std::string default_ha_socket(const std::string& host_socket) {
  return std::filesystem::path(host_socket).parent_path().parent_path() / kHaRunDirName / "socket";
}

bool is_default_ha_socket(const std::string& socket) {
  return std::filesystem::path(socket).parent_path().filename() == kHaRunDirName;
}

std::optional<client::ReplicatorStatus> read_ha_member(const std::string& socket) {
  auto status = client::read_replicator_status(socket);
  if (status && status->is_ha_member()) return status;
  if (!is_default_ha_socket(socket)) return std::nullopt;
  const auto file = client::replicator_status_path(std::filesystem::path(socket).parent_path());
  status.emplace();
  status->role = client::ReplicatorStatus::kStandby;
  const auto denied = read_permission_error(file);
  status->error =
      denied ? with_permission_hint(*denied).text() : "vxenstored-replicate is not running";
  return status;
}

Result<client::Status> query_local_daemon(const std::string& socket,
                                          std::chrono::milliseconds timeout,
                                          client::Publish publish) {
  const auto member = read_ha_member(socket);
  if (member && !member->is_serving())
    return io_error("this host does not serve the HA store: " + describe_ha_member(*member));
  return client::query_daemon_status(socket, member ? kHaReplyTimeout : timeout, publish);
}

std::string describe_ha_member(const client::ReplicatorStatus& member) {
  if (member.error) return *member.error;
  std::string text = member.role.value_or("");
  if (member.no_leader_seconds) {
    text += fmt::format(", no leader for {:.0f} s", *member.no_leader_seconds);
  } else if (!member.is_serving()) {
    text += ", leader " + member.leader.value_or("");
  }
  return member.term ? fmt::format("{}, term {}", text, *member.term) : text;
}

}  // namespace vxs::tools
