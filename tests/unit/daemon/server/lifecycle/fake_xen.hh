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

#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/xen/hypervisor.hh"
#include "tests/support/daemon/output.hh"

namespace vxs::test {

class FakeHypervisor final : public daemon::Hypervisor {
 public:
  std::map<DomId, daemon::DomainInfo> domain_table;
  int query_errno = 0;  // if non-zero, domain queries fail with this errno
  int query_count = 0;  // number of calls to domain()

  bool can_list_dying = true;
  std::function<bool(DomId)> is_mapped = [](DomId) { return false; };

  // Creates a domain whose handle starts with `handle_byte`. As in Xen, a domid is not reused while
  // the previous domain's ring is still mapped. Until then, that domain is listed as dying.
  void create_domain(DomId domid, std::uint8_t handle_byte, std::uint64_t unique_id = 0) {
    daemon::DomainInfo info;
    info.domid = domid;
    info.handle = daemon::DomainHandle{handle_byte};
    info.shutdown_reason = 0;
    info.unique_id = unique_id;
    successors_[domid] = info;
    domain_table[domid].domid = domid;
    domain_table[domid].dying = true;
    reuse_domids();
  }
  // Simulates XEN_DOMCTL_setdomainhandle.
  void set_handle(DomId domid, std::uint8_t first_byte) {
    domain_table.at(domid).handle = daemon::DomainHandle{first_byte};
  }
  std::vector<daemon::DomainInfo> list() {
    reuse_domids();
    std::vector<daemon::DomainInfo> all;
    for (const auto& [domid, info] : domain_table) all.emplace_back(info).unique_id = 0;
    return all;
  }

  int event_fd() const noexcept override { return -1; }
  std::optional<std::size_t> read_pending(std::span<daemon::Port>) override { return 0; }
  void unmask(std::span<const daemon::Port>) override {}
  void notify(daemon::Port) override {}
  daemon::HypervisorResult<daemon::Port> bind_interdomain(DomId, daemon::Port) override {
    return tl::unexpected(ENOSYS);
  }
  daemon::HypervisorResult<daemon::Port> bind_domain_exception() override { return 1; }
  void unbind(daemon::Port) override {}
  daemon::HypervisorResult<std::unique_ptr<daemon::RingPage>> map_ring(DomId) override {
    return tl::unexpected(ENOSYS);
  }
  daemon::HypervisorResult<daemon::LocalRing> map_local_ring() override {
    return tl::unexpected(ENOSYS);
  }
  daemon::HypervisorResult<std::optional<daemon::DomainInfo>> domain(DomId domid) override {
    ++query_count;
    if (query_errno != 0) return tl::unexpected(query_errno);
    reuse_domids();
    const auto found = domain_table.find(domid);
    if (found == domain_table.end()) return std::nullopt;
    return found->second;
  }
  daemon::HypervisorResult<std::vector<daemon::DomainInfo>> domains(
      std::span<const DomId> domids) override {
    if (query_errno != 0) return tl::unexpected(query_errno);
    auto found = list();
    std::erase_if(
        found, [&](const auto& info) { return !std::ranges::binary_search(domids, info.domid); });
    return found;
  }

  daemon::HypervisorResult<std::vector<DomId>> dying_domains() override {
    if (!can_list_dying) return tl::unexpected(ENOSYS);
    std::vector<DomId> domids;
    for (const auto& info : list()) {
      if (info.dying) domids.push_back(info.domid);
    }
    return domids;
  }

 private:
  void reuse_domids() {
    std::erase_if(successors_, [this](const auto& entry) {
      if (is_mapped(entry.first)) return false;
      domain_table[entry.first] = entry.second;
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
  std::set<DomId> without_port;              // attach() fails with EINVAL: no such port
  std::set<DomId> replaced;                  // the page and port belong to a new domain
  std::set<DomId> out_of_memory;             // attach() fails with ENOMEM
  std::set<daemon::Port> unbindable_ports;   // attach() fails with EINVAL for these ports
  std::map<DomId, daemon::Port> page_ports;  // evtchn_port field of each ring page (A23)
  std::vector<std::string> log;

  tl::expected<daemon::Port, daemon::AttachError> attach(DomId domid, daemon::Port port,
                                                         bool use_page_port) override {
    if (out_of_memory.contains(domid)) return tl::unexpected(daemon::AttachError{.code = ENOMEM});
    if (rings.contains(domid)) return tl::unexpected(daemon::AttachError{.code = EBUSY});
    if (without_port.contains(domid) || unbindable_ports.contains(port)) {
      return tl::unexpected(daemon::AttachError{.code = EINVAL});
    }
    if (use_page_port && page_ports.contains(domid)) port = page_ports[domid];
    rings[domid] = Ring{.port = port};
    log.push_back("attach " + std::to_string(domid) + " " + std::to_string(port));
    return port;
  }
  bool was_replaced(DomId domid, daemon::Port) override { return replaced.contains(domid); }
  void serve(DomId domid, daemon::Connection& connection, StartMode mode) override {
    rings.at(domid).connection = &connection;
    if (connection.outbox.end() == 0) with_output(connection);
    log.push_back((mode == StartMode::kFresh ? "fresh " : "resumed ") + std::to_string(domid));
  }
  void buffer_output(DomId, daemon::Connection& connection) override {
    if (connection.outbox.end() == 0) with_output(connection);
  }
  void reintroduce(DomId domid, daemon::Port port) override {
    rings.at(domid).port = port;
    log.push_back("reintroduce " + std::to_string(domid) + " " + std::to_string(port));
  }
  void detach(DomId domid) override {
    if (rings.erase(domid) != 0) log.push_back("detach " + std::to_string(domid));
  }
  void set_throttled(DomId, bool) override {}
  std::vector<std::string> take_log() { return std::exchange(log, {}); }
};

}  // namespace vxs::test
