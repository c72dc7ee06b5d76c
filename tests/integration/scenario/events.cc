#include "tests/integration/scenario/events.hh"

#include <stdexcept>

#include "tests/support/requests.hh"

namespace vxs::scenario {
namespace {

using support::read;
using support::write;
using support::zstrings;

void expect(const std::string& actual, const std::string& expected, const std::string& context) {
  if (actual != expected) throw std::runtime_error(context + ": " + actual);
}

void change_bridge(Host& host, Vm& vm) {
  Process admin = host.start("netadmin");
  expect(write(admin.client(), vm.device(1).backend + "/bridge", "xenbr7"), "", "bridge");
}

void cause_conflict(Host& host) {
  Process xl = host.start("xl");
  Process xenopsd = host.start("xenopsd");
  expect(write(xl.client(), "/tool/pool/master", "host1"), "", "master");
  const std::uint32_t tx = support::begin(xenopsd.client());
  expect(read(xenopsd.client(), "/tool/pool/master", tx), "host1", "master");
  expect(write(xl.client(), "/tool/pool/master", "host2"), "", "master");
  expect(write(xenopsd.client(), "/tool/pool/slave", "host2", tx), "", "slave");
  expect(support::end(xenopsd.client(), tx), "EAGAIN", "xenopsd's transaction");
}

void write_load_repeatedly(Host& host, Vm& vm) {
  for (int i = 0; i < 200; ++i) {
    expect(write(vm.guest(), vm.domain_path() + "/data/load", std::to_string(i)), "", "load");
    host.advance_clock(0.05);
  }
}

void revoke_data_directory(Host& host, Vm& vm) {
  Process tidy = host.start("tidy");
  const auto reply =
      tidy.client().call(support::kSetPerms, zstrings({vm.domain_path() + "/data", "n0"}));
  expect(reply.error(), "", "data");
}

void remove_subtree(Host& host) {
  Process backup = host.start("backupd");
  for (const char* const name : {"/tool/backup/last", "/tool/backup/next/day"}) {
    expect(write(backup.client(), name, "monday"), "", name);
  }
  const auto reply =
      backup.client().call(support::kSetPerms, zstrings({"/tool/backup/next/day", "n0", "r1"}));
  expect(reply.error(), "", "permissions");
  host.advance_clock(60);
  Process cleanup = host.start("cleanup");
  expect(cleanup.client().call(support::kRm, zstrings({"/tool/backup"})).error(), "", "cleanup");
}

}  // namespace

void simulate_events(Host& host, const std::vector<std::unique_ptr<Vm>>& vms) {
  Vm& web1 = *vms.at(0);
  Vm& web2 = *vms.at(2);
  host.advance_clock(60);
  change_bridge(host, web1);
  host.advance_clock(60);
  cause_conflict(host);
  host.advance_clock(60);
  write_load_repeatedly(host, web2);
  revoke_data_directory(host, web2);
  remove_subtree(host);
}

}  // namespace vxs::scenario
