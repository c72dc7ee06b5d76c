// Tests XenHypervisor against a simulated Xen host. tests/fakexen implements the libxen* calls and
// is linked before the real libraries.
//
// IDs such as F8 in test names refer to docs/internals/conformance.md.
#include "daemon/xen/xen_hypervisor.hh"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <numeric>

#include "protocol/ring_page.hh"
#include "tests/support/fake_machine.hh"

namespace vxs::daemon {
namespace {

using support::FakeMachine;

// All tests share one simulated machine, because fakexen reads FAKEXEN_DIR only on its first call.
FakeMachine& machine() {
  static FakeMachine instance;
  return instance;
}

std::vector<DomId> all_domids() {
  std::vector<DomId> domids(kDomIdFirstReserved);
  std::iota(domids.begin(), domids.end(), DomId{0});
  return domids;
}

class XenHypervisorTest : public testing::Test {
 protected:
  static void SetUpTestSuite() { ::setenv("FAKEXEN_DIR", machine().dir().c_str(), 1); }

  void SetUp() override { open({}); }
  void open(XenHypervisor::Paths paths, Descriptor events = {}) {
    xen.reset();
    auto opened = XenHypervisor::open(std::move(paths), std::move(events));
    ASSERT_TRUE(opened) << opened.error().text();
    xen = std::move(*opened);
  }
  std::string write_file(const std::string& name, const std::string& content) {
    std::string path = directory.path() + "/" + name;
    std::ofstream(path) << content;
    return path;
  }
  std::optional<Port> next_pending() {
    Port port = 0;
    return xen->read_pending({&port, 1}) == 1 ? std::optional(port) : std::nullopt;
  }
  void unmask(Port port) { xen->unmask({&port, 1}); }
  bool readable() const {
    pollfd fd{.fd = xen->event_fd(), .events = POLLIN, .revents = 0};
    return ::poll(&fd, 1, 0) == 1;
  }

  // Simulates a daemon restart in which the supervisor keeps the event-channel descriptor open and
  // passes it to the new daemon.
  void restart_with_inherited_fd() {
    Descriptor inherited(::fcntl(xen->event_fd(), F_DUPFD_CLOEXEC, 0));
    open({}, std::move(inherited));
  }

  support::TempDir directory;
  std::unique_ptr<XenHypervisor> xen;
};

TEST_F(XenHypervisorTest, ListsDomainsWithTheirState) {
  fakexen::Uuid handle{};
  handle[0] = 0xab;
  machine().create_domain(7, handle);
  machine().create_domain(9);
  machine().shutdown(9);
  const auto domain_list = xen->domains(all_domids());
  ASSERT_TRUE(domain_list);
  ASSERT_EQ(domain_list->size(), 3U);
  EXPECT_EQ(domain_list->at(0).domid, 0);
  EXPECT_EQ(domain_list->at(1).domid, 7);
  EXPECT_EQ(domain_list->at(1).handle, handle);
  EXPECT_FALSE(domain_list->at(1).shutdown);
  EXPECT_EQ(domain_list->at(2).domid, 9);
  EXPECT_TRUE(domain_list->at(2).shutdown);

  EXPECT_EQ(xen->domain(7)->value().domid, 7);
  EXPECT_FALSE(xen->domain(8)->has_value()) << "must not return the next higher domid";
  EXPECT_FALSE(xen->domain(100)->has_value());

  auto page = xen->map_ring(7);
  ASSERT_TRUE(page);
  machine().destroy({7, 9});
  EXPECT_TRUE(xen->domain(7)->value().dying)
      << "the mapped page should keep the domain in the dying state";
  page->reset();
  EXPECT_FALSE(xen->domain(7)->has_value());
}

TEST_F(XenHypervisorTest, RejectsXenWithoutKnownOrStableInterface) {
  ::setenv("FAKEXEN_RELEASE", "4.16", 1);
  const auto opened = XenHypervisor::open({});
  ::unsetenv("FAKEXEN_RELEASE");
  ASSERT_FALSE(opened);
  EXPECT_NE(opened.error().text().find("older than 4.17"), std::string::npos)
      << opened.error().text();
}

TEST_F(XenHypervisorTest, F8_ReadsUniqueIdsSinceXen421) {
  ::setenv("FAKEXEN_RELEASE", "4.20", 1);
  open({});
  EXPECT_EQ(xen->domain(0)->value().unique_id, 0U);
  for (const char* const release : {"4.21", "4.22", "future-sysctl", "future"}) {
    SCOPED_TRACE(release);
    ::setenv("FAKEXEN_RELEASE", release, 1);
    open({});
    machine().create_domain(7);
    const std::uint64_t first = xen->domain(7)->value().unique_id;
    EXPECT_NE(first, 0U);
    machine().set_handle(7, {0xa1});
    EXPECT_EQ(xen->domain(7)->value().unique_id, first);
    machine().destroy(7);
    machine().create_domain(7, {0xa1});
    EXPECT_NE(xen->domain(7)->value().unique_id, first);
    machine().destroy(7);
  }
  ::unsetenv("FAKEXEN_RELEASE");
}

TEST_F(XenHypervisorTest, ErrorInOrdinaryGuestIncludesHint) {
  machine().create_domain(7);
  ::setenv("FAKEXEN_DOMID", "7", 1);
  for (const char* const release : {"4.17", "4.22", "future"}) {
    ::setenv("FAKEXEN_RELEASE", release, 1);
    const auto opened = XenHypervisor::open({});
    const std::string message = opened ? "" : opened.error().text();
    EXPECT_NE(message.find("not permitted. hint: run the daemon in dom0"), std::string::npos)
        << release << ": " << message;
  }
  ::unsetenv("FAKEXEN_RELEASE");
  ::unsetenv("FAKEXEN_DOMID");
  machine().destroy(7);
}

TEST_F(XenHypervisorTest, ListsMoreDomainsThanOneHypercallReturns) {
  std::vector<std::uint32_t> domids;
  for (std::uint32_t domid = 1; domid <= 256; ++domid) domids.push_back(domid);
  for (const std::uint32_t domid : domids) machine().create_domain(domid);
  const auto domain_list = xen->domains(all_domids());
  ASSERT_TRUE(domain_list);
  EXPECT_EQ(domain_list->size(), 257U);
  EXPECT_EQ(domain_list->back().domid, 256);
  const auto selected = xen->domains(std::vector<DomId>{0, 255, 256, 300});
  ASSERT_TRUE(selected);
  ASSERT_EQ(selected->size(), 3U);
  EXPECT_EQ(selected->at(1).domid, 255);
  EXPECT_EQ(selected->at(2).domid, 256);
  machine().destroy(domids);
}

TEST_F(XenHypervisorTest, A22_MapsRingFromGrant1UntilPageIsDestroyed) {
  const auto domain = machine().create_domain(7);
  auto page = xen->map_ring(7);
  ASSERT_TRUE(page);
  const protocol::RingPageView daemon_view((*page)->bytes());
  daemon_view.set_features(15);
  const auto guest_view = machine().machine().map_page(7, false);
  ASSERT_TRUE(guest_view);
  EXPECT_EQ(protocol::RingPageView(static_cast<std::byte*>(*guest_view)).features(), 15U);
  machine().machine().unmap_page(*guest_view, std::nullopt);
  EXPECT_EQ(xen->map_ring(8).error(), EINVAL);
  EXPECT_EQ(xen->bind_interdomain(8, 1).has_value(), false);
  xen.reset();  // the mapping stays valid without the XenHypervisor
  daemon_view.set_features(7);
  page->reset();
  machine().destroy(7);
  EXPECT_TRUE(machine().wait_until_gone(7));
  (void)domain;
}

TEST_F(XenHypervisorTest, A27_DeliversOneEventPerUnmaskWithoutBlocking) {
  const auto domain = machine().create_domain(7);
  const auto port = xen->bind_interdomain(7, domain.store_port);
  ASSERT_TRUE(port);
  EXPECT_TRUE(readable());
  EXPECT_EQ(next_pending(), *port) << "a new binding is pending";
  EXPECT_EQ(next_pending(), std::nullopt);
  ASSERT_TRUE(machine().machine().send(7, domain.store_port));
  EXPECT_EQ(next_pending(), std::nullopt) << "the port should be masked";
  unmask(*port);
  EXPECT_EQ(next_pending(), *port) << "an event sent while masked should stay pending";
  unmask(*port);
  EXPECT_FALSE(readable());

  (void)machine().machine().consume_event(7, domain.store_port);
  xen->notify(*port);
  EXPECT_TRUE(machine().machine().consume_event(7, domain.store_port));
  xen->unbind(*port);
  xen->notify(*port);  // notifying an unbound port is harmless
  EXPECT_TRUE(xen->bind_interdomain(7, domain.store_port))
      << "the guest's port should be free again";
  xen.reset();
  machine().destroy(7);
}

TEST_F(XenHypervisorTest, ReadsAndUnmasksPortsInBatches) {
  std::vector<Port> bound;
  for (const DomId domid : {DomId{7}, DomId{8}}) {
    const Port remote = machine().create_domain(domid).store_port;
    bound.push_back(xen->bind_interdomain(domid, remote).value());
    ASSERT_TRUE(machine().machine().send(domid, remote));  // stays pending behind the mask
  }
  const auto read_ports = [this] {
    std::vector<Port> ports(64);
    ports.resize(xen->read_pending(ports).value());
    return ports;
  };
  EXPECT_EQ(read_ports(), bound);
  EXPECT_EQ(read_ports(), std::vector<Port>());
  // The device accepts 1024 ports per write(), and ignores those that are not bound.
  std::vector<Port> many(1500, 0);
  many.front() = bound.front();
  many.back() = bound.back();
  xen->unmask(many);
  EXPECT_EQ(read_ports(), bound);
  xen.reset();
  machine().destroy(7);
  machine().destroy(8);
}

TEST_F(XenHypervisorTest, F7_DomainExceptionCanBeBoundOnlyOnce) {
  const auto port = xen->bind_domain_exception();
  ASSERT_TRUE(port);
  EXPECT_EQ(xen->bind_domain_exception().error(), EEXIST);
  EXPECT_EQ(next_pending(), std::nullopt) << "earlier exceptions must not be reported";
  machine().raise_domain_exception();
  EXPECT_EQ(next_pending(), *port);
}

TEST_F(XenHypervisorTest, InheritedDescriptorKeepsItsPorts) {
  const auto domain = machine().create_domain(7);
  const auto ring = xen->bind_interdomain(7, domain.store_port);
  const auto virq = xen->bind_domain_exception();
  ASSERT_TRUE(ring && virq);
  EXPECT_EQ(next_pending(), *ring);
  machine().raise_domain_exception();
  EXPECT_EQ(next_pending(), *virq);
  // Both ports are now masked. Another event arrives while the daemon is down.
  ASSERT_TRUE(machine().machine().send(7, domain.store_port));
  restart_with_inherited_fd();
  EXPECT_EQ(next_pending(), std::nullopt);
  EXPECT_EQ(xen->bind_interdomain(7, domain.store_port), *ring)
      << "should reuse the inherited port";
  EXPECT_EQ(next_pending(), *ring) << "claiming should unmask the port and keep its event";
  EXPECT_EQ(xen->bind_domain_exception(), *virq) << "should reuse the inherited VIRQ binding";
  machine().raise_domain_exception();
  EXPECT_EQ(next_pending(), *virq);
  xen->drop_unclaimed();
  unmask(*ring);
  ASSERT_TRUE(machine().machine().send(7, domain.store_port));
  EXPECT_EQ(next_pending(), *ring) << "a claimed port must stay bound";
  EXPECT_EQ(xen->bind_domain_exception().error(), EEXIST);
  xen.reset();
  machine().destroy(7);
}

std::string event_device_error(int fd) {
  const auto checked = check_event_device(fd);
  return checked ? "" : checked.error().text();
}

TEST_F(XenHypervisorTest, H8_DistinguishesEventChannelDeviceFromOtherDescriptors) {
  const auto domain = machine().create_domain(7);
  const auto ring = xen->bind_interdomain(7, domain.store_port);
  ASSERT_TRUE(ring);
  EXPECT_EQ(next_pending(), *ring);
  EXPECT_TRUE(check_event_device(xen->event_fd()));
  unmask(*ring);
  ASSERT_TRUE(machine().machine().send(7, domain.store_port));
  EXPECT_EQ(next_pending(), *ring) << "the check must not unbind ports";
  int pipe[2] = {-1, -1};
  ASSERT_EQ(::pipe2(pipe, O_CLOEXEC), 0);
  const Descriptor in(pipe[0]);
  const Descriptor out(pipe[1]);
  EXPECT_EQ(event_device_error(in.get()),
            "descriptor " + std::to_string(in.get()) + " is not an event-channel device");
  EXPECT_EQ(event_device_error(-1), "descriptor -1 is not open: Bad file descriptor");
  EXPECT_EQ(::fcntl(in.get(), F_GETFD), FD_CLOEXEC) << "the check must not close the descriptor";
  xen.reset();
  machine().destroy(7);
}

TEST_F(XenHypervisorTest, UnbindsUnclaimedInheritedPorts) {
  const auto domain = machine().create_domain(7);
  ASSERT_TRUE(xen->bind_interdomain(7, domain.store_port));
  ASSERT_TRUE(xen->bind_domain_exception());
  restart_with_inherited_fd();
  xen->drop_unclaimed();
  EXPECT_EQ(machine().machine().port_status(7, domain.store_port)->kind, fakexen::kUnbound);
  EXPECT_TRUE(xen->bind_interdomain(7, domain.store_port));
  EXPECT_TRUE(xen->bind_domain_exception());
  xen.reset();
  machine().destroy(7);
}

// Linux's queue has one entry per bound port, and stops working if it overflows.
TEST_F(XenHypervisorTest, Bug_RestartDoesNotQueuePortTwice) {
  const auto domain = machine().create_domain(7);
  const auto port = xen->bind_interdomain(7, domain.store_port);  // queues the port
  ASSERT_TRUE(port);
  ASSERT_TRUE(machine().machine().send(7, domain.store_port));  // stays pending in Xen
  restart_with_inherited_fd();
  EXPECT_EQ(xen->bind_interdomain(7, domain.store_port), *port);
  EXPECT_EQ(next_pending(), *port);
  EXPECT_EQ(next_pending(), std::nullopt);
  xen.reset();
  machine().destroy(7);
}

TEST_F(XenHypervisorTest, IgnoresPortsBoundByOtherDescriptors) {
  const auto domain = machine().create_domain(7);
  auto other = XenHypervisor::open({});
  ASSERT_TRUE(other);
  ASSERT_TRUE((*other)->bind_interdomain(7, domain.store_port));
  restart_with_inherited_fd();
  EXPECT_EQ(xen->bind_interdomain(7, domain.store_port).error(), EINVAL);
  xen->drop_unclaimed();
  EXPECT_EQ(machine().machine().port_status(7, domain.store_port)->kind, fakexen::kInterdomain);
  xen.reset();
  other->reset();
  machine().destroy(7);
}

TEST_F(XenHypervisorTest, RebindsPortThatClosedDuringRestart) {
  const auto domain = machine().create_domain(7);
  const auto before = xen->bind_interdomain(7, domain.store_port);
  ASSERT_TRUE(before);
  ASSERT_EQ(machine().soft_reset(7), domain.store_port);
  restart_with_inherited_fd();
  const auto after = xen->bind_interdomain(7, domain.store_port);
  ASSERT_TRUE(after);
  EXPECT_NE(*after, *before);
  xen->drop_unclaimed();
  EXPECT_EQ(machine().machine().port_status(0, *before)->kind, fakexen::kClosed);
  EXPECT_EQ(machine().machine().port_status(0, *after)->kind, fakexen::kInterdomain);
  xen.reset();
  machine().destroy(7);
}

TEST_F(XenHypervisorTest, A24_MapsStoreDomainRingFromConfiguredPaths) {
  const auto store_ring = xen->map_local_ring();
  ASSERT_TRUE(store_ring) << std::strerror(store_ring.error());
  EXPECT_EQ(store_ring->remote_port, fakexen::kDom0StorePort);
  EXPECT_TRUE(xen->bind_interdomain(0, store_ring->remote_port));

  const std::string page = write_file("kva", std::string(protocol::kRingPageSize, '\0'));
  open({.page_file = page, .port_file = write_file("port", "42\n")});
  auto custom_ring = xen->map_local_ring();
  ASSERT_TRUE(custom_ring) << std::strerror(custom_ring.error());
  EXPECT_EQ(custom_ring->remote_port, 42U);
  protocol::RingPageView(custom_ring->page->bytes()).set_features(15);
  std::ifstream in(page);
  in.seekg(static_cast<std::streamoff>(protocol::kRingFeatures));
  EXPECT_EQ(in.get(), 15) << "the page should be a shared mapping";
}

TEST_F(XenHypervisorTest, A24_RejectsInvalidOrMissingStoreRingFiles) {
  const std::string page = write_file("kva", std::string(protocol::kRingPageSize, '\0'));
  for (const std::string text : {"", "0", "-1", "seven", "7x", "7 8", "4294967296", "\n7",
                                 "99999999999999999999999999999999"}) {
    open({.page_file = page, .port_file = write_file("port", text)});
    EXPECT_EQ(xen->map_local_ring().error(), EINVAL) << "'" << text << "'";
  }
  open({.page_file = page, .port_file = directory.path() + "/none"});
  EXPECT_EQ(xen->map_local_ring().error(), ENOENT);
  open({.page_file = directory.path() + "/none", .port_file = write_file("port", "7")});
  EXPECT_EQ(xen->map_local_ring().error(), ENOENT);
}

TEST_F(XenHypervisorTest, A26_EventDescriptorIsCloseOnExec) {
  EXPECT_NE(::fcntl(xen->event_fd(), F_GETFD) & FD_CLOEXEC, 0);
}

}  // namespace
}  // namespace vxs::daemon
