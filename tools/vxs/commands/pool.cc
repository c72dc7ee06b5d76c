// `vxs pool`: executes `vxenstored-replicate pool`, so that vxs itself does not depend on gRPC.
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <iostream>
#include <string>
#include <vector>

#include "daemon/client/pool_queries.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"

namespace vxs::tools {
namespace {

struct PoolOptions {
  std::vector<std::string> arguments;  ///< passed to `vxenstored-replicate pool`
};

Needs pool_needs(const std::vector<std::string>& arguments) {
  if (arguments.size() == 2 && (arguments[1] == "--help" || arguments[1] == "-h"))
    return kReadsOperands;
  const bool is_query = arguments.empty() || client::is_pool_query(arguments[0]);
  return {.subject = Subject::kPool, .modifies = !is_query};
}

int run(Context& context, const PoolOptions& options) {
  constexpr const char* kProgram = "vxenstored-replicate";
  std::vector<std::string> args = source_arguments(context.common, Subject::kPool);
  args.insert(args.begin(), kProgram);
  args.emplace_back("pool");
  if (context.json()) args.emplace_back("--json");
  args.insert(args.end(), options.arguments.begin(), options.arguments.end());
  std::vector<char*> argv;
  argv.reserve(args.size() + 1);
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  // /usr/sbin is usually not in an unprivileged user's PATH.
  const char* const path = std::getenv("PATH");
  setenv("PATH", ((path == nullptr ? "/usr/bin:/bin" : path) + std::string(":/usr/sbin")).c_str(),
         1);
  execvp(kProgram, argv.data());
  Error error = os_error("cannot execute", kProgram, errno).value();
  error.hint = std::string("vxs pool needs ") + kProgram +
               ", which is packaged separately because it depends on gRPC";
  print_error(error);
  return kExitUnavailable;
}

}  // namespace

Command pool_command() {
  Command command("pool",
                  "Inspect and manage a pool of hosts\n\n"
                  "The default command is status. Run 'vxs pool COMMAND --help' for the options.");
  PoolOptions& options = command.runs<PoolOptions>(run);
  command.forwarded_arguments = &options.arguments;
  command.notes =
      "Inspect the pool:\n"
      "  status               Show the hosts, the HA store and any problems\n"
      "  vms [PATTERN]        List VMs and the hosts they run on\n"
      "  watch                Print all VMs, then each change, as JSON lines\n"
      "\nManage the disk locks:\n"
      "  locks                List the disk locks\n"
      "  release HOST         Release the disk locks of a host\n"
      "\nManage the HA store:\n"
      "  transfer [HOST]      Move the leadership to another member\n"
      "  recover              Resume the store after etcd has lost data\n"
      "  bootstrap STORE      Create the store from a journal\n"
      "\nSet up and maintain the pool:\n"
      "  create ADDRESS       Create a pool on this host\n"
      "  add NAME ADDRESS     Write the join file for a new host\n"
      "  join FILE            Join this host to a pool\n"
      "  remove NAME          Remove a host from the pool\n"
      "  renew                Renew the certificates\n"
      "  replace-ca           Replace the CA and all keys\n"
      "  backup FILE          Save the pool's data and credentials to a file\n"
      "  restore FILE         Rebuild the pool from a backup\n";
  command.needs = [&options] { return pool_needs(options.arguments); };
  command.examples = {"vxs pool", "vxs pool vms 'web*'", "vxs pool locks"};
  return command;
}

}  // namespace vxs::tools
