// `vxs pool`: executes `vxenstored-replicate pool`, so that vxs itself does not depend on gRPC.
// The commands of vxs-pool-setup(8) execute pool-setup instead.
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

#include "daemon/client/pool_queries.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/replicator_program.hh"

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

std::string pool_setup_program() {
  std::error_code ignored;
  const auto prefix =
      std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path().parent_path();
  const auto built = prefix / "replication/pool-setup";
  return std::filesystem::exists(built, ignored) ? built : prefix / "lib/vxenstored/pool-setup";
}

int run(Context& context, const PoolOptions& options) {
  std::vector<std::string> words = options.arguments;
  if (words.size() == 2 && words[0] == "help") words = {words[1], "--help"};
  std::vector<std::string> args = prepare_pool_command(context.common);
  if (!words.empty() && client::is_pool_setup(words[0])) {
    // pool-setup rejects --config and --json, rather than doing something unexpected.
    const auto selection = source_arguments(context.common, Subject::kPool);
    words.insert(words.end(), selection.begin(), selection.end());
    args = {pool_setup_program()};
  }
  if (context.json()) args.emplace_back("--json");
  args.insert(args.end(), words.begin(), words.end());
  std::vector<char*> argv;
  argv.reserve(args.size() + 1);
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  execvp(argv[0], argv.data());
  Error error = os_error("cannot execute", args[0], errno).value();
  error.hint = std::string("vxs pool needs ") + kReplicatorProgram +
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
      "  copies               List and manage the copies of histories\n"
      "\nManage the disk locks:\n"
      "  locks                List the disk locks\n"
      "  release HOST...      Release the disk locks of a host\n"
      "  confirm              Resume work after a boot without an etcd machine\n"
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
