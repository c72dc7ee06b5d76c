// A minimal toolstack for the fake machine. It performs only those steps of starting a VM that are
// visible to Xenstore.
#pragma once

#include <stdexcept>
#include <string>

#include "tests/fakexen/machine.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/requests.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

// Creates the domain, writes its `vm` and `name` nodes, and introduces it. Throws
// std::runtime_error on failure.
inline void start_vm(fakexen::Machine& machine, support::WireClient& toolstack, std::uint32_t domid,
                     const std::string& uuid, const std::string& name) {
  fakexen::Uuid handle{};
  handle.fill(static_cast<std::uint8_t>(domid));
  if (!machine.create_domain(domid, handle)) throw std::runtime_error("cannot create the domain");
  const std::string domain_path = "/local/domain/" + std::to_string(domid);
  const support::FakeGuest guest(machine, domid);
  const bool ok = support::create_domain_path(toolstack, domid).empty() &&
                  support::write(toolstack, domain_path + "/vm", "/vm/" + uuid).empty() &&
                  support::write(toolstack, domain_path + "/name", name).empty() &&
                  !toolstack.call(support::kIntroduce, guest.introduce_payload()).is_error();
  if (!ok) throw std::runtime_error("cannot start VM " + name);
}

}  // namespace vxs::test
