#include "tests/crash/preserved/scripted_ring.hh"

#include <algorithm>
#include <cstring>
#include <stdexcept>

namespace vxs::test::preserved {
namespace {

using support::GuestPage;

constexpr std::uint32_t kOfferedFeatures = 15;

template <class T>
T checked(const fakexen::Result<T>& result, const char* what) {
  if (!result) throw std::runtime_error(std::string(what) + ": " + std::strerror(result.error()));
  return *result;
}

fakexen::Domain require_domain(fakexen::Machine& machine, std::uint32_t domid) {
  const auto domain = machine.domain(domid);
  if (!domain) throw std::runtime_error("no such domain");
  return *domain;
}

}  // namespace

ScriptedRing::ScriptedRing(fakexen::Machine& machine, std::uint32_t handle, std::uint32_t domid,
                           fakexen::Port remote)
    : machine_(machine),
      handle_(handle),
      domain_(require_domain(machine, domid)),
      page_(checked(machine.map_page(domid, true), "map_page")) {
  rebind(remote);
}

ScriptedRing::~ScriptedRing() {
  (void)machine_.unbind(handle_, port_);
  if (!leak_mapping_) machine_.unmap_page(page_.bytes(), domid());
}

bool ScriptedRing::is_domain_alive() const {
  const auto current = machine_.domain(domid());
  return current && current->instance_id == domain_.instance_id && !current->dying;
}

bool ScriptedRing::is_stale() const {
  const auto current = machine_.domain(domid());
  return !current || current->instance_id != domain_.instance_id;
}

bool ScriptedRing::reconnect_requested() const { return page_.get(GuestPage::kConnection) == 1; }

void ScriptedRing::reset_ring() {
  for (const auto index : {GuestPage::kReqCons, GuestPage::kReqProd, GuestPage::kRspCons,
                           GuestPage::kRspProd, GuestPage::kError}) {
    page_.set(index, 0);
  }
  page_.set(GuestPage::kFeatures, kOfferedFeatures);
  page_.set(GuestPage::kConnection, 0);
  (void)machine_.notify(handle_, port_);
}

void ScriptedRing::rebind(fakexen::Port remote) {
  if (port_ != 0) (void)machine_.unbind(handle_, port_);
  port_ = checked(machine_.bind_interdomain(handle_, domid(), remote), "bind_interdomain");
}

void ScriptedRing::receive(std::string& bytes, bool skip_notify) {
  if (page_.read_requests(bytes).value_or(0) == 0) return;
  if (!skip_notify) (void)machine_.notify(handle_, port_);
}

std::size_t ScriptedRing::send(std::string_view bytes, bool skip_notify) {
  const std::size_t count = page_.write_responses(bytes).value_or(0);
  if (count > 0 && !skip_notify) (void)machine_.notify(handle_, port_);
  return count;
}

}  // namespace vxs::test::preserved
