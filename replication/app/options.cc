#include "replication/app/options.hh"

#include <fmt/format.h>

#include <algorithm>

#include "daemon/config/options.hh"
#include "daemon/config/salvage.hh"
#include "daemon/process/host_info.hh"

namespace vxs::replication {
namespace {

/// Sets `options.files` and `options.pool`.
Result<void> apply_config_files(Options& options, const SettingSources& sources) {
  const auto tolerate = [&](const Error& error) -> Result<void> {
    if (!sources.is_query) return tl::unexpected(error);
    fmt::print(stderr, "vxs pool: warning: ignoring invalid configuration: {}\n", error.text());
    if (options.ignored_error.empty()) options.ignored_error = error.message;
    if (options.ignored_error.empty()) options.ignored_error = error.message;
    options.etcd.endpoint_cache.clear();  // The remaining settings may name another cluster.
    return {};
  };
  options.files = VXS_TRY(config::read_config_files(options.config, sources.requires_file));
  if (const auto listed = config::list_assignments(options.files); !listed) {
    VXS_TRY(tolerate(listed.error()));
    options.files = config::salvage_files(options.config, listed.error().message,
                                          [](const config::ConfigFiles& files) {
                                            return config::list_assignments(files).has_value();
                                          });
  }
  auto assignments = VXS_TRY(config::list_assignments(options.files));
  for (const auto& [key, values] : sources.overrides)
    assignments.insert(assignments.begin(), config::Assignment{key, values, "command line", {}});
  const config::ParsedPoolSettings parsed = config::parse_pool_settings(assignments);
  for (const std::string& error : parsed.errors) VXS_TRY(tolerate(invalid(error).value()));
  options.pool = parsed.settings;
  return {};
}

}  // namespace

Result<config::Config> Options::daemon_config() const {
  return vxs::config::resolve({}, files, vxs::config::process_environment());
}

Result<void> read_settings(Options& options, const SettingSources& sources) {
  ClientOptions& etcd = options.etcd;
  // A query of another cluster must not replace the endpoints that this host's services rely on.
  if (!sources.overrides.contains("replication.etcd") &&
      options.config == config::kDefaultConfigFile) {
    etcd.endpoint_cache = kEndpointCache;
  }
  VXS_TRY(apply_config_files(options, sources));
  const config::PoolSettings& pool = options.pool;
  options.name = pool.name.empty() ? daemon::host_name() : pool.name;
  etcd.members = pool.etcd;
  etcd.ca = pool.ca;
  etcd.cert = pool.cert;
  etcd.key = pool.key;
  etcd.insecure = pool.insecure;
  etcd.call_timeout = std::chrono::seconds(5);
  if (!pool.lock_dir.empty()) options.locks.run_dir = options.locks.state_dir = pool.lock_dir;
  options.locks.is_synced = !pool.lock_dir.empty() || !etcd.endpoint_cache.empty();
  options.locks.interval = std::min(2 * pool.interval, kLockHeartbeatInterval);
  if (!etcd.members.empty()) return {};
  return invalid("this host is not in a pool: no etcd endpoint is configured",
                 fmt::format("run 'vxs pool create' or 'vxs pool join'. To use your own etcd, set "
                             "etcd = [\"https://HOST:2379\"] in section [replication] of {}",
                             options.config));
}

}  // namespace vxs::replication
