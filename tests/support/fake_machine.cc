#include "tests/support/fake_machine.hh"

#include <csignal>

#include <system_error>

namespace vxs::support {
namespace {

template <typename Value>
Value checked(fakexen::Result<Value> result, const char* operation) {
  if (!result) throw std::system_error(result.error(), std::generic_category(), operation);
  if constexpr (!std::is_void_v<Value>) return *result;
}

}  // namespace

FakeMachine::FakeMachine() { std::signal(SIGPIPE, SIG_IGN); }

fakexen::Domain FakeMachine::create_domain(uint32_t domid) {
  fakexen::Uuid handle{};
  handle.fill(++handle_counter_);
  return create_domain(domid, handle);
}

fakexen::Domain FakeMachine::create_domain(uint32_t domid, const fakexen::Uuid& handle,
                                           bool has_ring) {
  return checked(machine_.create_domain(domid, handle, has_ring), "create_domain");
}

void FakeMachine::set_handle(uint32_t domid, const fakexen::Uuid& handle) {
  checked(machine_.set_handle(domid, handle), "set_handle");
}

void FakeMachine::shutdown(uint32_t domid, ShutdownReason reason) {
  checked(machine_.shutdown(domid, reason), "shutdown");
}

void FakeMachine::resume(uint32_t domid) { checked(machine_.resume(domid), "resume"); }

void FakeMachine::destroy(const std::vector<uint32_t>& domids) {
  checked(machine_.destroy(domids), "destroy");
}

bool FakeMachine::wait_until_gone(uint32_t domid, std::chrono::milliseconds timeout) {
  return eventually(
      [&] {
        machine_.reap();
        return !machine_.domain(domid);
      },
      timeout);
}

bool FakeMachine::wait_until_virq_handled(std::chrono::milliseconds timeout) {
  return eventually([&] { return !machine_.is_virq_pending(fakexen::kVirqDomExc); }, timeout);
}

fakexen::Port FakeMachine::soft_reset(uint32_t domid) {
  const auto domain = machine_.domain(domid);
  const bool shut_down = domain && domain->shutdown;
  checked(shut_down ? machine_.soft_reset(domid) : machine_.reset_ports(domid), "soft_reset");
  return checked(machine_.alloc_store_port(domid), "alloc_store_port");
}

}  // namespace vxs::support
