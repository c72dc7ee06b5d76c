// vxenstored-replicate connects a host to its pool. See docs/man/vxenstored-replicate.8.
#include <cstdio>
#include <cstdlib>
#include <string>

#include "replication/app/command_line.hh"

// LeakSanitizer defines this, and would call it from an exit handler.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming)
extern "C" [[gnu::weak]] void __lsan_do_leak_check();

namespace vxs::replication {
namespace {

int run_command_line(int argc, char** argv) {
  const auto invocation = parse_command_line(argc, argv);
  if (!invocation) {
    const auto& [exit_code, message] = invocation.error();
    std::fputs(message.c_str(), exit_code == kExitOk ? stdout : stderr);
    return exit_code;
  }
  const auto& [options, command] = *invocation;
  const Signals signals;  // must be created before gRPC starts its threads
  if (!command.handles_signals) Signals::unblock();
  const auto etcd = connect(options.etcd);
  if (!etcd && command.action_without_etcd)
    return command.action_without_etcd(options, etcd.error().text());
  if (!etcd) return report_error(kExitUsage, etcd.error());
  Context context{options, **etcd, signals};
  return command.action(context);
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
