// vxenstored-replicate replicates Xenstore to etcd. See tools/man/vxenstored-replicate.8.
#include <cstdio>
#include <cstdlib>
#include <string>
#include <variant>

#include "replication/app/commands.hh"

namespace vxs::replication {
namespace {

int run_command_line(int argc, char** argv) {
  const auto options = parse_command_line(argc, argv);
  if (!options) {
    std::fputs(options.error().message.c_str(), options.error().exit_code == 0 ? stdout : stderr);
    return options.error().exit_code;
  }
  if (options->lock) return run_lock_command(*options, *options->lock);
  const Signals signals;  // must be created before gRPC starts its threads
  std::vector<Pool> pools;
  for (const PoolOptions& pool : options->pools) {
    auto etcd = connect(pool.etcd);
    if (!etcd)
      return report_error(kExitUsage,
                          (pool.name.empty() ? "" : pool.name + ": ") + etcd.error().message);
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
