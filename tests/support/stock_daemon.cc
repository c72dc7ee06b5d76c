#include "tests/support/stock_daemon.hh"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <filesystem>

#include "store/base/descriptor.hh"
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

int StockDaemon::listen_in(const std::string& rundir) {
  const Descriptor fd(::socket(AF_UNIX, SOCK_STREAM, 0));
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  (rundir + "/socket").copy(address.sun_path, sizeof address.sun_path - 1);
  if (::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      ::listen(fd.get(), 5) != 0) {
    throw std::system_error(errno, std::generic_category(), "cannot listen in " + rundir);
  }
  return ::fcntl(fd.get(), F_DUPFD, 100);  // Stay clear of the descriptors that the shell uses.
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
