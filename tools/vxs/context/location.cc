#include "tools/vxs/context/location.hh"

#include <optional>

#include "daemon/host/config/options.hh"
#include "daemon/host/config/settings.hh"
#include "store/base/env.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {

Result<Location> resolve_location(const CommonOptions& common) {
  const auto apply_overrides = [&](config::Config& config) {
    if (!common.state_dir.empty()) config.state_dir = common.state_dir;
  };
  std::optional<std::string> file;
  if (!common.config.empty()) file = common.config;
  const auto config = config::resolve(apply_overrides, file, config::process_environment());
  if (!config) {
    const std::string& text = config.error().message;
    return is_permission_error(text) ? io_error(text) : invalid(text);
  }
  Location location;
  location.state_dir = config->state_dir;
  location.history_dir = common.repository.empty() ? config->history_dir() : common.repository;
  location.history_max_bytes =
      config->history_max_bytes(make_posix_env()->space(location.history_dir));
  location.journal_dir = config->journal_dir;
  location.run_dir = config->run_dir;
  location.socket = config->socket_path;
  location.store_domid = config->store_domid;
  location.control_domid = config->control_domid;
  return location;
}

}  // namespace vxs::tools
