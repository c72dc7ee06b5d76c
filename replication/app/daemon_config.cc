#include "replication/app/daemon_config.hh"

#include <filesystem>
#include <optional>
#include <utility>

#include "daemon/host/config/options.hh"

namespace vxs::replication {

Result<config::Config> load_daemon_config(const std::string& file) {
  const auto existing = std::filesystem::exists(file) ? std::optional(file) : std::nullopt;
  auto config = config::resolve({}, existing, config::process_environment());
  if (!config) return invalid(config.error().message);
  return *std::move(config);
}

}  // namespace vxs::replication
