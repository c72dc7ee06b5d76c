// vxenstored-replicate replicates Xenstore to etcd. See tools/man/vxenstored-replicate.8.
#include <fmt/format.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <variant>

#include "daemon/host/config/options.hh"
#include "replication/app/commands.hh"

namespace vxs::replication {

int report_error(int code, const std::string& message) {
  fmt::print(stderr, "vxenstored-replicate: {}\n", message);
  return code;
}

namespace {

Result<config::Config, std::string> daemon_config(const Options& options) {
  std::optional<std::string> file;
  if (std::filesystem::exists(options.config)) file = options.config;
  auto config = config::resolve({}, file, config::process_environment());
  if (!config) return tl::unexpected(config.error().message);
  return *std::move(config);
}

}  // namespace

Result<std::string, std::string> daemon_journal_dir(const Options& options) {
  return daemon_config(options).map([](const auto& config) { return config.journal_dir; });
}

Result<std::string, std::string> daemon_socket(const Options& options) {
  return daemon_config(options).map([](const auto& config) { return config.socket_path; });
}

namespace {

int run_command_line(int argc, char** argv) {
  const auto options = parse_command_line(argc, argv);
  if (!options) {
    std::fputs(options.error().message.c_str(), options.error().exit_code == 0 ? stdout : stderr);
    return options.error().exit_code;
  }
  const Signals signals;  // must be created before gRPC starts its threads
  std::vector<Pool> pools;
  for (const PoolOptions& pool : options->pools) {
    auto etcd = connect(pool.etcd);
    if (!etcd) return report_error(2, (pool.name.empty() ? "" : pool.name + ": ") + etcd.error());
    pools.push_back({pool.name, *std::move(etcd)});
  }
  Context context{*options, *pools.front().etcd, pools, signals};
  return std::visit([&](const auto& command) { return run(context, command); }, options->command);
}

}  // namespace
}  // namespace vxs::replication

int main(int argc, char** argv) {
  // The daemons are installed in sbin directories, which a user's PATH may lack.
  const char* const path = std::getenv("PATH");
  const std::string extended_path =
      std::string(path == nullptr ? "/usr/bin:/bin" : path) + ":/usr/local/sbin:/usr/sbin:/sbin";
  setenv("PATH", extended_path.c_str(), 1);
  // gRPC logs several lines per connection attempt, and none of them explains the failure.
  setenv("GRPC_VERBOSITY", "NONE", 0);
  return vxs::replication::run_command_line(argc, argv);
}
