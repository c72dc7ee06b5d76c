#include "tests/support/stock_daemon.hh"

#include <filesystem>

#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/xen_program.hh"

namespace vxs::support {
namespace {

Command command_for(const std::string& kind, const std::string& rundir, const std::string& domains,
                    const std::string& machine, const std::vector<std::string>& options) {
  require_xen_utils();
  require_program(fakexen_library(), "ninja fakexen");
  Command command;
  command.argv = {required_env("VXS_SOURCE_DIR") + "/tests/fakexen/run-stock", kind, rundir};
  command.argv.insert(command.argv.end(), options.begin(), options.end());
  command.env = {{"FAKEXEN_LIB", fakexen_library()}, {"FAKEXEN_DOMAINS", domains}};
  if (!machine.empty()) command.env["FAKEXEN_DIR"] = machine;
  // A hot swap may execute an ASan build of vxenstored in the daemon's process.
  disable_asan_link_order_check(command);
  command.output = rundir + "/output";
  return command;
}

}  // namespace

StockDaemon::StockDaemon(const std::string& kind, const std::string& rundir,
                         const std::string& domains, const std::string& machine,
                         const std::vector<std::string>& options)
    : socket_path_(rundir + "/socket"), process_([&] {
        std::filesystem::create_directories(rundir);
        return ChildProcess(command_for(kind, rundir, domains, machine, options));
      }()) {
  wait_for_daemon_ready(process_, socket_path_, rundir + "/output", kDefaultTimeout);
}

StockDaemon StockDaemon::start_c(const std::string& rundir, const std::string& domains,
                                 const std::string& machine,
                                 const std::vector<std::string>& options) {
  return {"c", rundir, domains, machine, options};
}

StockDaemon StockDaemon::start_oxenstored(const std::string& rundir, const std::string& domains,
                                          const std::string& machine) {
  return {"ocaml", rundir, domains, machine};
}

}  // namespace vxs::support
