// `vxs fleet`: executes `vxenstored-replicate fleet`, so that vxs itself does not depend on gRPC.
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <string>
#include <vector>

#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"

namespace vxs::tools {
namespace {

struct FleetOptions {
  std::vector<std::string> arguments;  ///< passed to `vxenstored-replicate fleet`
};

constexpr const char* kProgram = "vxenstored-replicate";

int run(Context& context, const FleetOptions& options) {
  std::vector<std::string> args{kProgram};
  if (!context.common.config.empty()) {
    args.insert(args.end(), {"--config", context.common.config});
  }
  args.emplace_back("fleet");
  if (context.json()) args.emplace_back("--json");
  args.insert(args.end(), options.arguments.begin(), options.arguments.end());
  std::vector<char*> argv;
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  // /usr/sbin is usually not in an unprivileged user's PATH.
  const char* const path = std::getenv("PATH");
  setenv("PATH", ((path == nullptr ? "/usr/bin:/bin" : path) + std::string(":/usr/sbin")).c_str(),
         1);
  execvp(kProgram, argv.data());
  const int error = errno;
  std::cerr << "vxs: cannot execute " << kProgram << ": " << std::strerror(error)
            << "\nhint: vxs fleet needs " << kProgram
            << ", which is packaged separately because it depends on gRPC\n";
  return kExitUnavailable;
}

}  // namespace

Command fleet_command() {
  Command command("fleet",
                  "Inspect the hosts, VMs and stores in etcd\n\n"
                  "Without a command, lists the stores. Run 'vxs fleet COMMAND --help' or see "
                  "vxenstored-replicate(8) for the options.");
  FleetOptions& options = command.runs<FleetOptions>(run);
  command.forwarded_arguments = &options.arguments;
  command.notes =
      "Commands:\n"
      "  vms [PATTERN]        List VMs and the hosts they run on\n"
      "  watch                Print all VMs, then each change, as JSON lines\n"
      "  open STORE [-- CMD]  Run CMD or a shell on a temporary copy of a store\n"
      "  bootstrap STORE      Create an HA store in etcd from a journal\n"
      "  transfer [HOST]      Move the leadership of an HA store to another member\n"
      "  recover              Resume an HA store after etcd has lost data\n";
  command.examples = {"vxs fleet vms 'web*'", "vxs fleet open host-a -- vxs log -n 3"};
  return command;
}

}  // namespace vxs::tools
