// In-memory fakes of Hypervisor and Rings. The test controls which domains exist and which rings
// can be attached, and can inspect the ring operations that the server performed.
#pragma once

#include <cerrno>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/server/connection.hh"
#include "daemon/server/rings.hh"
#include "daemon/xen/hypervisor.hh"
#include "tests/daemon/core/output.hh"

namespace vxs::test {

class FakeHypervisor final : public daemon::Hypervisor {
 public:
  std::map<DomId, daemon::DomainInfo> exist;
  int fails = 0;      // if non-zero, domain queries fail with this errno
  int questions = 0;  // number of calls to domain()

  std::function<bool(DomId)> is_mapped = [](DomId) { return false; };

  // Creates a domain whose handle starts with `handle_byte`. As in Xen, a domid is not reused while
  // the previous domain's ring is still mapped. Until then, that domain is listed as dying.
  void make(DomId domid, std::uint8_t life, std::uint64_t unique_id = 0) {
    daemon::DomainInfo info;
    info.domid = domid;
    info.handle[0] = life;
    info.unique_id = unique_id;
    successors_[domid] = info;
    exist[domid].domid = domid;
    exist[domid].dying = true;
    reuse_domids();
  }
  // Simulates XEN_DOMCTL_setdomainhandle.
  void set_handle(DomId domid, std::uint8_t first_byte) { exist.at(domid).handle = {first_byte}; }
  std::vector<daemon::DomainInfo> list() {
    reuse_domids();
    std::vector<daemon::DomainInfo> all;
    for (const auto& [domid, info] : exist) all.emplace_back(info).unique_id = 0;
    return all;
  }

  int event_fd() const noexcept override { return -1; }
  std::optional<daemon::Port> next_pending() override { return std::nullopt; }
  void unmask(daemon::Port) override {}
  void notify(daemon::Port) override {}
  daemon::HypervisorResult<daemon::Port> bind_interdomain(DomId, daemon::Port) override {
    return tl::unexpected(ENOSYS);
  }
  daemon::HypervisorResult<daemon::Port> bind_domain_exception() override { return 1; }
  void unbind(daemon::Port) override {}
  daemon::HypervisorResult<std::unique_ptr<daemon::RingPage>> map_ring(DomId) override {
    return tl::unexpected(ENOSYS);
  }
  daemon::HypervisorResult<daemon::OwnRing> map_own_ring() override {
    return tl::unexpected(ENOSYS);
  }
  daemon::HypervisorResult<std::optional<daemon::DomainInfo>> domain(DomId domid) override {
    ++questions;
    if (fails != 0) return tl::unexpected(fails);
    reuse_domids();
    const auto found = exist.find(domid);
    if (found == exist.end()) return std::nullopt;
    return found->second;
  }
  daemon::HypervisorResult<std::vector<daemon::DomainInfo>> domains() override {
    if (fails != 0) return tl::unexpected(fails);
    return list();
  }

 private:
  void reuse_domids() {
    std::erase_if(successors_, [this](const auto& one) {
      if (is_mapped(one.first)) return false;
      exist[one.first] = one.second;
      return true;
    });
  }

  std::map<DomId, daemon::DomainInfo> successors_;
};

class FakeRings final : public daemon::Rings {
 public:
  struct Ring {
    daemon::Port port = 0;
    daemon::Connection* connection = nullptr;
    bool operator==(const Ring&) const = default;
  };
  std::map<DomId, Ring> rings;
  std::set<DomId> broken;               // attach() fails with EINVAL: no such port
  std::set<DomId> replaced;             // the page and port belong to a new domain
  std::set<DomId> short_of;             // attach() fails with ENOMEM
  std::set<daemon::Port> unbindable;    // attach() fails with EINVAL for these ports
  std::map<DomId, daemon::Port> pages;  // evtchn_port field of each ring page (A23)
  std::vector<std::string> log;

  tl::expected<daemon::Port, daemon::AttachError> attach(DomId domid, daemon::Port port,
                                                         bool honour) override {
    if (short_of.contains(domid)) return tl::unexpected(daemon::AttachError{.code = ENOMEM});
    if (rings.contains(domid)) return tl::unexpected(daemon::AttachError{.code = EBUSY});
    if (broken.contains(domid) || unbindable.contains(port)) {
      return tl::unexpected(daemon::AttachError{.code = EINVAL});
    }
    if (honour && pages.contains(domid)) port = pages[domid];
    rings[domid] = Ring{.port = port};
    log.push_back("attach " + std::to_string(domid) + " " + std::to_string(port));
    return port;
  }
  bool was_replaced(DomId domid, daemon::Port) override { return replaced.contains(domid); }
  void serve(DomId domid, daemon::Connection& connection, Begin begin) override {
    rings.at(domid).connection = &connection;
    if (connection.outbox.end() == 0) with_output(connection);
    log.push_back((begin == Begin::kFresh ? "fresh " : "resumed ") + std::to_string(domid));
  }
  void keep_waiting(DomId, daemon::Connection& connection) override {
    if (connection.outbox.end() == 0) with_output(connection);
  }
  void reintroduce(DomId domid, daemon::Port port) override {
    rings.at(domid).port = port;
    log.push_back("again " + std::to_string(domid) + " " + std::to_string(port));
  }
  void detach(DomId domid) override {
    if (rings.erase(domid) != 0) log.push_back("detach " + std::to_string(domid));
  }
  void pause(DomId, bool) override {}
  std::vector<std::string> take_log() { return std::exchange(log, {}); }
};

}  // namespace vxs::test
