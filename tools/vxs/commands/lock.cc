// `vxs lock`: executes `vxenstored-replicate lock`, which reads the HA store's configuration.
#include <string>
#include <vector>

#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/replicator.hh"

namespace vxs::tools {
namespace {

struct LockOptions {
  std::vector<std::string> arguments;  ///< passed to `vxenstored-replicate lock`
};

int run(Context& context, const LockOptions& options) {
  return execute_replicator(context, "lock", options.arguments);
}

}  // namespace

Command lock_command() {
  Command command("lock",
                  "List and release the pool-wide disk locks\n\n"
                  "Without a command, lists the locks. Run 'vxs lock COMMAND --help' or see "
                  "vxenstored-replicate(8) for the options.");
  LockOptions& options = command.runs<LockOptions>(run);
  command.forwarded_arguments = &options.arguments;
  command.notes =
      "Commands:\n"
      "  list           List the locks\n"
      "  release HOST   Fence a host, and then release its locks\n"
      "  sync           Retry this host's pending releases and locks\n"
      "  attach PATH    Lock a disk (used by the hotplug script)\n"
      "  detach DEVICE  Unlock a disk (used by the hotplug script)\n";
  command.examples = {"vxs lock", "vxs lock release host-a"};
  return command;
}

}  // namespace vxs::tools
