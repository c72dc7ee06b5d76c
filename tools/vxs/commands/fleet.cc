// `vxs fleet`: executes `vxenstored-replicate fleet`, so that vxs itself does not depend on gRPC.
#include <string>
#include <vector>

#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commands/replicator.hh"

namespace vxs::tools {
namespace {

struct FleetOptions {
  std::vector<std::string> arguments;  ///< passed to `vxenstored-replicate fleet`
};

int run(Context& context, const FleetOptions& options) {
  return execute_replicator(context, "fleet", options.arguments);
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
