#include "tools/vxs/context/location.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <string_view>
#include <utility>

#include "daemon/config/file.hh"
#include "daemon/config/options.hh"
#include "daemon/config/salvage.hh"
#include "daemon/config/settings.hh"
#include "store/base/env.hh"
#include "store/base/error_text.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {
namespace {

/// Fails if the daemon that would listen on `socket` runs in a Xenstore domain.
/// init-xenstore-domain writes "domid:N" to the pid file, in Xen's run directory next to that of
/// the socket. The node /tool/xenstored/domid is not used, because reading it would block if no
/// daemon is running.
Result<void> check_daemon_is_local(const std::string& socket) {
  const auto run = std::filesystem::path(socket).parent_path().parent_path();
  const std::string text = read_text((run / "xen/xenstored.pid").string()).value_or("");
  std::string_view rest = trim(text);
  const auto domid = consume_prefix(rest, "domid:") ? parse_integer<DomId>(rest) : std::nullopt;
  std::error_code ignored;
  if (!domid || std::filesystem::exists(socket, ignored)) return {};
  return io_error(fmt::format(
      "cannot access the daemon or its history: Xenstore runs in domain {0}. hint: if that domain "
      "runs vxenstored, open its console with 'xl console {0}' and run vxs there. To read a "
      "history in this domain, use --repository",
      *domid));
}

bool has_etcd_endpoints(const config::ConfigFiles& files) {
  const auto assignments = config::list_assignments(files);
  return assignments && std::ranges::any_of(*assignments, [](const config::Assignment& entry) {
           return entry.key == "replication.etcd" && entry.overridden_at.empty() &&
                  !entry.values.empty();
         });
}

}  // namespace

Result<Location> resolve_location(const CommonOptions& common, StateDirAccess access,
                                  InvalidFiles invalid_files) {
  const auto environment = config::process_environment();
  const auto apply_overrides = [&](config::Config& config) {
    // The default socket and the default state directory of the HA store imply each other.
    if (common.state_dir.empty() && !is_default_ha_socket(config.socket_path)) return;
    config.state_dir = common.state_dir.empty() ? kHaStateDir : common.state_dir;
    if (std::filesystem::path(config.state_dir) / "" == std::filesystem::path(kHaStateDir) / "" &&
        environment.xenstored_path.value_or("").empty()) {
      config.socket_path = default_ha_socket("/run/xenstored/socket");
    }
    if (access == StateDirAccess::kAvoid) return;
    // Prefer a history in that directory, which may be a copy, to this host's history in memory.
    const auto storage = std::exchange(config.history_storage, config::HistoryStorage::kDisk);
    std::error_code ignored;
    if (!std::filesystem::exists(config.history_dir(), ignored)) config.history_storage = storage;
  };
  std::optional<std::string> file;
  if (!common.config.empty()) file = common.config;
  const auto resolve = [&](const config::ConfigFiles& files) {
    return config::resolve(apply_overrides, files, environment);
  };
  auto config = config::read_selected_files(file, environment).and_then(resolve);
  if (!config && invalid_files == InvalidFiles::kSalvage && config.error().code != EACCES) {
    config = resolve(config::salvage_files(
        config::selected_file(file, environment), config.error().message,
        [&](const config::ConfigFiles& files) { return resolve(files).has_value(); }));
  }
  if (!config) {
    return with_kind(is_permission_error(config.error()) ? Error::Kind::kIo : Error::Kind::kInvalid,
                     config.error());
  }
  if (common.state_dir.empty() && common.config.empty() && common.repository.empty()) {
    VXS_TRY(check_daemon_is_local(config->socket_path));
  }
  Location location;
  location.state_dir = config->state_dir;
  location.history_dir = common.repository.empty() ? config->history_dir() : common.repository;
  location.history_max_age = config->history_max_age;
  location.journal_dir = config->journal_dir;
  location.runtime_dir = config->runtime_dir();
  location.socket = config->socket_path;
  location.store_domid = config->store_domid;
  location.control_domid = config->control_domid;
  location.is_in_pool = has_etcd_endpoints(config->files);
  location.config_error = config::fault_of(config->files);
  if (access == StateDirAccess::kAvoid) return location;
  std::error_code ignored;
  location.is_own_history =
      std::filesystem::equivalent(location.history_dir, config->history_dir(), ignored);
  const DiskSpace space = make_posix_env()->space(location.history_dir);
  location.history_max_bytes = config->history_max_bytes(space);
  if (space.total != 0) {
    location.history_spare_bytes =
        static_cast<std::int64_t>(space.free - config->keep_free.bytes(space));
  }
  return location;
}

}  // namespace vxs::tools
