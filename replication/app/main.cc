// vxenstored-replicate connects a host to its pool. See docs/man/vxenstored-replicate.8.
#include <cstdio>
#include <cstdlib>
#include <string>
#include <variant>

#include "replication/app/commands.hh"

// LeakSanitizer defines this, and would call it from an exit handler.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming)
extern "C" [[gnu::weak]] void __lsan_do_leak_check();

namespace vxs::replication {
namespace {

template <typename... Commands>
bool is_one_of(const Options& options) {
  return (std::holds_alternative<Commands>(options.command) || ...);
}

int run_command_line(int argc, char** argv) {
  const auto options = parse_command_line(argc, argv);
  if (!options) {
    std::fputs(options.error().message.c_str(), options.error().exit_code == 0 ? stdout : stderr);
    return options.error().exit_code;
  }
  const Signals signals;  // must be created before gRPC starts its threads
  if (is_one_of<StatusOptions, VmsOptions, CopiesOptions, LocksOptions, ReleaseOptions,
                LockOptions>(*options)) {
    Signals::unblock();
  }
  const auto etcd = connect(options->etcd);
  if (const auto* lock = std::get_if<LockOptions>(&options->command); lock != nullptr && !etcd) {
    return run_without_etcd(*options, *lock, etcd.error().text());
  }
  if (!etcd) return report_error(kExitUsage, etcd.error());
  Context context{*options, **etcd, signals};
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
  const int status = vxs::replication::run_command_line(argc, argv);
  // Neither gRPC's threads nor those blocked in libxenstore can be joined. Skip the exit handlers
  // and static destructors, which would free the state of OpenSSL and other libraries under them.
  (void)std::fflush(nullptr);
  if (__lsan_do_leak_check != nullptr) __lsan_do_leak_check();
  std::_Exit(status);
}
