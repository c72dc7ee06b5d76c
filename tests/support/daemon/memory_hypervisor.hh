// In-memory implementation of daemon::Hypervisor for unit tests. It models domains with one ring
// page each, event channels with mask and pending bits, and Xen's error codes. Tests simulate
// guests by writing to their pages and calling the methods below. Not thread-safe.
#pragma once

#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <set>
#include <stdexcept>
#include <utility>
#include <vector>

#include "daemon/xen/hypervisor.hh"
#include "protocol/ring_page.hh"

namespace vxs::test {

class MemoryHypervisor final : public daemon::Hypervisor {
 public:
  using Port = daemon::Port;
  struct Page {
    alignas(64) std::array<std::byte, protocol::kRingPageSize> bytes{};
  };
  struct Domain {
    daemon::DomainInfo info;
    std::shared_ptr<Page> page;            // Page behind grant 1. Mapping fails if it is null.
    std::map<Port, Port> channels;         // Guest port to local port; 0 while unbound.
    std::uint64_t notification_count = 0;  // Notifications sent to this domain.
    // Number of mappings of the page held by the current daemon.
    std::shared_ptr<int> mappings = std::make_shared<int>(0);
  };

  MemoryHypervisor() : event_fd_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {}
  ~MemoryHypervisor() override { ::close(event_fd_); }

  // --- Guest and toolstack operations ---
  //
  // Adds a domain with a zeroed page and one unbound port.
  Domain& add_domain(DomId domid, Port port) {
    reap();
    Domain& domain = domains_[domid];
    if (domain.info.dying)
      throw std::logic_error("cannot reuse the domid: the old domain's page is still mapped");
    domain.info.domid = domid;
    if (!domain.info.handle) domain.info.handle = daemon::DomainHandle{};
    domain.page = shared_page();
    domain.channels[port] = 0;
    return domain;
  }
  Domain& at(DomId domid) { return domains_.at(domid); }
  // Closes the domain's ports and raises VIRQ_DOM_EXC. The domain stays listed as dying while its
  // page is mapped.
  void destroy_domain(DomId domid) {
    close_channels_to(domid);
    Domain& domain = domains_.at(domid);
    domain.info.dying = true;
    domain.channels.clear();
    raise_domain_exception();
  }
  // Frees the domids of the dying domains whose pages are no longer mapped.
  void reap() {
    std::erase_if(domains_, [](const auto& entry) {
      return entry.second.info.dying && *entry.second.mappings == 0;
    });
  }
  void shutdown(DomId domid, std::uint8_t reason) {
    daemon::DomainInfo& info = at(domid).info;
    if (std::exchange(info.shutdown, true)) return;
    info.shutdown_reason = reason;
    raise_domain_exception();
  }
  // XEN_DOMCTL_resumedomain: raises no VIRQ.
  void resume(DomId domid) { at(domid).info.shutdown = false; }
  // XEN_DOMCTL_soft_reset: closes all ports without allocating a new store port.
  void soft_reset(DomId domid) {
    if (!at(domid).info.shutdown) throw std::logic_error("the domain is not shut down");
    close_channels_to(domid);
    at(domid).channels.clear();
    resume(domid);
  }
  // XEN_DOMCTL_setdomainhandle: raises no VIRQ.
  void set_handle(DomId domid, std::uint8_t first_byte) {
    at(domid).info.handle = daemon::DomainHandle{first_byte};
  }
  // Simulates a notification from the guest. As on Xen, it is lost if the port is unbound.
  void signal(DomId domid, Port port) {
    const Port local = domains_.at(domid).channels.at(port);
    if (local != 0) set_pending(local);
  }
  void raise_domain_exception() {
    if (virq_ != 0) set_pending(virq_);
  }

  // Simulates a daemon crash. If `descriptor_kept` is set, another process holds the event channel
  // descriptor open, so the ports stay bound.
  void simulate_daemon_crash(bool descriptor_kept) {
    on_each_call = nullptr;
    for (auto& [domid, domain] : domains_) domain.mappings = std::make_shared<int>(0);
    std::vector<Port> all;
    for (const auto& [port, channel] : ports_) all.push_back(port);
    if (descriptor_kept) {
      orphaned_ = {all.begin(), all.end()};
    } else {
      for (const Port port : all) unbind(port);
      orphaned_.clear();
    }
  }
  // Closes the domain's ends of its channels. The local ports stay allocated but become unbound.
  void close_channels_to(DomId domid) {
    for (auto& [port, channel] : ports_) {
      if (channel.domid == domid) channel.remote = 0;
    }
  }
  // The domain closes port `from` and binds port `to` to the same local port.
  void move_channel(DomId domid, Port from, Port to) {
    auto& channels = at(domid).channels;
    const Port local = channels[to] = channels.at(from);
    channels.erase(from);
    ports_.at(local).remote = to;
  }
  // Called on entry to bind_interdomain(), unbind(), notify() and unmask(). A test can throw from
  // it to simulate a crash.
  std::function<void()> on_each_call;
  // Called once, at the start of the next map_ring() of a guest.
  std::function<void()> before_map;

  bool overflows =
      false;  // The next read_pending() masks the pending ports without reporting them.
  int map_errno = 0;
  int bind_errno = 0;
  int query_errno = 0;
  Port host_port = 0;              // xsd_port, the port of dom0's ring.
  std::uint64_t unmask_count = 0;  // Number of calls, each of which may unmask several ports.
  int mapped_pages = 0;            // Number of pages currently mapped.
  [[nodiscard]] std::size_t bound_port_count() const { return ports_.size(); }
  [[nodiscard]] bool masked(Port local) const { return ports_.at(local).masked; }

  // --- daemon::Hypervisor implementation ---
  int event_fd() const noexcept override { return event_fd_; }
  std::optional<std::size_t> read_pending(std::span<Port> ports) override {
    if (std::exchange(overflows, false)) {
      while (next_pending()) continue;
      return std::nullopt;
    }
    std::size_t count = 0;
    for (; count < ports.size(); ++count) {
      const auto port = next_pending();
      if (!port) break;
      ports[count] = *port;
    }
    return count;
  }
  std::optional<Port> next_pending() {
    while (!ready_.empty()) {
      const Port port = ready_.front();
      ready_.pop_front();
      const auto found = ports_.find(port);
      if (found == ports_.end() || !found->second.pending || found->second.masked) continue;
      found->second.pending = false;
      found->second.masked = true;
      return port;
    }
    std::uint64_t count = 0;
    (void)!::read(event_fd_, &count, sizeof count);
    return std::nullopt;
  }
  void unmask(std::span<const Port> ports) override {
    ++unmask_count;
    for (const Port port : ports) unmask(port);
  }
  void unmask(Port local) {
    if (on_each_call) on_each_call();
    const auto found = ports_.find(local);
    if (found == ports_.end()) return;
    found->second.masked = false;
    if (found->second.pending) make_ready(local);
  }
  void notify(Port local) override {
    if (on_each_call) on_each_call();
    const auto found = ports_.find(local);
    if (found == ports_.end()) return;
    const auto domain = domains_.find(found->second.domid);
    if (domain != domains_.end() && found->second.remote != 0) ++domain->second.notification_count;
  }
  daemon::HypervisorResult<Port> bind_interdomain(DomId domid, Port remote) override {
    if (on_each_call) on_each_call();
    if (bind_errno != 0) return tl::unexpected(bind_errno);
    for (const Port orphan : orphaned_) {
      const Channel& channel = ports_.at(orphan);
      if (channel.domid != domid || channel.remote != remote || remote == 0) continue;
      const Port local = orphan;
      orphaned_.erase(orphan);
      unmask(local);
      return local;
    }
    const auto domain = domains_.find(domid);
    if (domain == domains_.end()) return tl::unexpected(ESRCH);
    const auto channel = domain->second.channels.find(remote);
    if (channel == domain->second.channels.end() || channel->second != 0) {
      return tl::unexpected(EINVAL);
    }
    const Port local = next_port_++;
    ports_[local] = {.domid = domid, .remote = remote};
    channel->second = local;
    set_pending(local);
    return local;
  }
  daemon::HypervisorResult<Port> bind_domain_exception() override {
    if (orphaned_.erase(virq_) != 0) {
      unmask(virq_);
      return virq_;
    }
    if (virq_ != 0) return tl::unexpected(EEXIST);
    virq_ = next_port_++;
    ports_[virq_] = {};
    return virq_;
  }
  bool is_connected(Port local) override { return ports_.at(local).remote != 0; }
  daemon::InheritedChannel inherited_channel(DomId domid) override {
    using State = daemon::InheritedChannel::State;
    daemon::InheritedChannel found;
    for (const Port port : orphaned_) {
      const Channel& channel = ports_.at(port);
      if (channel.domid != domid) continue;
      if (channel.remote != 0) return {.state = State::kConnected, .remote = channel.remote};
      found.state = State::kClosed;
    }
    return found;
  }
  void drop_unclaimed(const std::set<DomId>& keep = {}) override {
    for (const Port port : std::set<Port>(orphaned_)) {
      if (keep.contains(ports_.at(port).domid)) continue;
      orphaned_.erase(port);
      unbind(port);
    }
  }
  void unbind(Port local) override {
    if (on_each_call) on_each_call();
    const auto found = ports_.find(local);
    if (found == ports_.end()) return;
    if (local == virq_) virq_ = 0;
    const auto domain = domains_.find(found->second.domid);
    if (domain != domains_.end() && domain->second.channels.contains(found->second.remote)) {
      domain->second.channels[found->second.remote] = 0;
    }
    ports_.erase(found);
  }
  daemon::HypervisorResult<std::unique_ptr<daemon::RingPage>> map_ring(DomId domid) override {
    if (before_map && domid != 0) std::exchange(before_map, nullptr)();
    if (map_errno != 0) return tl::unexpected(map_errno);
    const auto domain = domains_.find(domid);
    if (domain == domains_.end() || !domain->second.page || domain->second.info.dying) {
      return tl::unexpected(EINVAL);
    }
    return std::make_unique<MappedPage>(domain->second, mapped_pages);
  }
  daemon::HypervisorResult<daemon::LocalRing> map_local_ring() override {
    auto page = map_ring(0);
    if (!page) return tl::unexpected(page.error());
    return daemon::LocalRing{.page = std::move(*page), .remote_port = host_port};
  }
  daemon::HypervisorResult<std::optional<daemon::DomainInfo>> domain(DomId domid) override {
    if (query_errno != 0) return tl::unexpected(query_errno);
    reap();
    const auto found = domains_.find(domid);
    if (found == domains_.end()) return std::nullopt;
    return found->second.info;
  }
  daemon::HypervisorResult<std::vector<daemon::DomainInfo>> domains(
      std::span<const DomId> domids) override {
    if (query_errno != 0) return tl::unexpected(query_errno);
    reap();
    std::vector<daemon::DomainInfo> all;
    for (const DomId domid : domids) {
      if (domains_.contains(domid)) all.emplace_back(at(domid).info).unique_id = 0;
    }
    return all;
  }
  std::vector<DomId> domids() const {
    std::vector<DomId> all;
    for (const auto& [domid, domain] : domains_) all.push_back(domid);
    return all;
  }

 private:
  // Like a granted page, a mapped page remains valid after its domain is destroyed.
  class MappedPage final : public daemon::RingPage {
   public:
    MappedPage(const Domain& domain, int& count)
        : page_(domain.page), mappings_(domain.mappings), count_(count) {
      ++*mappings_;
      ++count_;
    }
    ~MappedPage() override {
      --*mappings_;
      --count_;
    }
    std::byte* bytes() noexcept override { return page_->bytes.data(); }

   private:
    std::shared_ptr<Page> page_;
    std::shared_ptr<int> mappings_;
    int& count_;
  };
  // Allocates a page that is shared with forked children, so that its contents survive their exit.
  static std::shared_ptr<Page> shared_page() {
    void* const memory =
        ::mmap(nullptr, sizeof(Page), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return {new (memory) Page, [](Page* page) { ::munmap(page, sizeof *page); }};
  }
  struct Channel {
    DomId domid = 0;
    Port remote = 0;  // 0 if the remote end has been closed.
    bool pending = false;
    bool masked = false;
  };

  void set_pending(Port local) {
    Channel& channel = ports_.at(local);
    if (channel.pending) return;
    channel.pending = true;
    if (!channel.masked) make_ready(local);
  }
  void make_ready(Port local) {
    ready_.push_back(local);
    const std::uint64_t one = 1;
    (void)!::write(event_fd_, &one, sizeof one);
  }

  int event_fd_;
  Port next_port_ = 100;
  Port virq_ = 0;
  std::map<DomId, Domain> domains_;
  std::map<Port, Channel> ports_;
  std::deque<Port> ready_;
  std::set<Port> orphaned_;  // Ports left bound by a crashed daemon.
};

}  // namespace vxs::test
