#include "tests/integration/differential/servers.hh"

#include <cstdlib>

#include "tests/support/contents.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/xen_program.hh"

namespace vxs::differential {
namespace {

// The arguments are the run directory, the domids that appear to exist, and the fake machine's
// directory.
using StartStock =
    std::function<support::StockDaemon(const std::string&, const std::string&, const std::string&)>;

// C xenstored counts the children's names towards the size of a node, and vxenstored does not (G3).
// Their trees would diverge at that limit, so it is out of reach in both.
constexpr const char* kNodeSize = "65536";

support::StockDaemon start_c(const std::string& rundir, const std::string& domains,
                             const std::string& machine) {
  return support::StockDaemon::start_c(rundir, domains, machine, {"--entry-size", kNodeSize});
}

support::StockDaemon start_keeping_orphans(const std::string& rundir, const std::string& domains,
                                           const std::string& machine) {
  return support::StockDaemon::start_c(rundir, domains, machine,
                                       {"--entry-size", kNodeSize, "--keep-orphans"});
}

// 4.17 allows one more watch and one more transaction than configured (G2).
support::StockDaemon start_with_small_quotas(const std::string& rundir, const std::string& domains,
                                             const std::string& machine) {
  return support::StockDaemon::start_c(rundir, domains, machine,
                                       {"--entry-nb", "6", "--entry-size", kNodeSize, "--watch-nb",
                                        "7", "--transaction", "0", "--perm-nb", "3"});
}

const std::vector<std::string> kVxenstoredQuotaArgs{"--entry-nb", "6", "--entry-size",  kNodeSize,
                                                    "--watch-nb", "8", "--transaction", "1",
                                                    "--perm-nb",  "3"};

class StockServer : public Server {
 public:
  explicit StockServer(const StartStock& start) : daemon_(start(dir_.path(), "1-32751", "")) {}
  [[nodiscard]] std::string socket_path() const override { return daemon_.socket_path(); }
  [[nodiscard]] std::string output() const override {
    return support::contents(dir_.path() + "/output");
  }

 private:
  support::TempDir dir_;
  support::StockDaemon daemon_;
};

class VxenstoredServer : public Server {
 public:
  [[nodiscard]] std::string socket_path() const override { return process_.socket_path(); }
  [[nodiscard]] std::string output() const override { return process_.output(); }

 private:
  support::VxenstoredProcess process_{{.parent_dir = "/dev/shm"}};
};

class StockOnMachine : public Server {
 public:
  explicit StockOnMachine(const StartStock& start)
      : daemon_(start(dir_.path(), "", machine_.dir())) {}
  [[nodiscard]] std::string socket_path() const override { return daemon_.socket_path(); }
  [[nodiscard]] std::string output() const override {
    return support::contents(dir_.path() + "/output");
  }
  [[nodiscard]] support::FakeMachine* machine() override { return &machine_; }

 private:
  support::FakeMachine machine_;
  support::TempDir dir_;
  support::StockDaemon daemon_;
};

class VxenstoredOnMachine : public Server {
 public:
  explicit VxenstoredOnMachine(std::vector<std::string> args = {"--entry-size", kNodeSize})
      : process_({.args = std::move(args), .parent_dir = "/dev/shm", .machine = machine_.dir()}) {}
  [[nodiscard]] std::string socket_path() const override { return process_.socket_path(); }
  [[nodiscard]] std::string output() const override { return process_.output(); }
  [[nodiscard]] support::FakeMachine* machine() override { return &machine_; }

 private:
  support::FakeMachine machine_;
  support::VxenstoredProcess process_;
};

}  // namespace

bool is_reference_4_17() {
  static const char* const directory = std::getenv("XEN_BIN");  // See tests/fakexen/run-stock.
  static const std::string path =
      directory != nullptr ? directory : support::xen_program("xenstored");
  return path.find("/xen-4.17/") != std::string::npos;
}

StartServer stock_c_on_machine() {
  return [] { return std::make_unique<StockOnMachine>(start_c); };
}

StartServer stock_c_keeping_orphans_on_machine() {
  return [] { return std::make_unique<StockOnMachine>(start_keeping_orphans); };
}

StartServer vxenstored_on_machine() {
  return [] { return std::make_unique<VxenstoredOnMachine>(); };
}

StartServer stock_c_with_small_quotas() {
  return [] { return std::make_unique<StockOnMachine>(start_with_small_quotas); };
}

StartServer vxenstored_with_small_quotas() {
  return [] { return std::make_unique<VxenstoredOnMachine>(kVxenstoredQuotaArgs); };
}

StartServer stock_c() {
  return [] { return std::make_unique<StockServer>(start_c); };
}

StartServer stock_ocaml() {
  return [] { return std::make_unique<StockServer>(support::StockDaemon::start_oxenstored); };
}

StartServer vxenstored() {
  return [] { return std::make_unique<VxenstoredServer>(); };
}

}  // namespace vxs::differential
