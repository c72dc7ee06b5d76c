// Tests with state streams that the packaged C xenstored does not normally produce: invalid
// descriptors, a ring with more in-flight data than a slot can hold (H8, H9), and the unique domain
// IDs of Xen 4.21.
//
// IDs such as H8 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <unistd.h>

#include "daemon/client/lists.hh"
#include "tests/integration/daemon/update/swap/synthetic_stream.hh"
#include "tests/support/requests.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::Event;
using support::FakeGuest;
using support::GuestPage;
using support::WireClient;
using support::zstrings;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

namespace migration = store::migration::stream;

TEST_F(SyntheticStream, F14_InheritedClientActsAsDomainThatXenReports) {
  machine_.create_domain(3);
  ASSERT_TRUE(machine_.machine().make_store_domain(3));
  env_ = {{"FAKEXEN_RELEASE", "4.21"}, {"FAKEXEN_DOMID", "3"}};
  WireClient client(socket_path());
  const Descriptor accepted(::accept(listener_.get(), nullptr, nullptr));
  begin(migration::Version::k1, -1);
  put(migration::Connection{.id = 2, .spec = migration::SocketSpec{.fd = accepted.get()}});
  put_domain_paths({});
  start_daemon();
  EXPECT_EQ(support::write(client, "mine", "v"), "");
  EXPECT_EQ(support::read(client, "/local/domain/3/mine"), "v");
}

TEST_F(SyntheticStream, H8_WrongEvtchnDescriptorIsLoggedAndPortsAreRebound) {
  machine_.create_domain(3);
  FakeGuest dom3(machine_.machine(), 3);
  int pipe_fds[2] = {-1, -1};
  ASSERT_EQ(::pipe(pipe_fds), 0);
  const Descriptor in(pipe_fds[0]);
  const Descriptor out(pipe_fds[1]);
  const std::string request = support::encode(
      {.type = support::kWrite, .req_id = 9, .tx_id = 0, .payload = zstrings({"half"}) + "whole"});
  // The old daemon has consumed ten bytes.
  dom3.send_some(request.substr(0, 10), true);
  dom3.page().set(GuestPage::kReqCons, 10);
  start(in.get(), dom3, bind(dom3), request.substr(0, 10));
  dom3.send_bytes(request.substr(10));
  EXPECT_EQ(dom3.reply().req_id, 9U);
  EXPECT_EQ(dom3.call(support::kRead, zstrings({"half"})).payload, "whole");
  EXPECT_TRUE(wait_for_log("rebinding the event channels: descriptor " + std::to_string(in.get()) +
                           " is not an event-channel device"));
}

TEST_F(SyntheticStream, H8_MissingEvtchnDescriptorIsLoggedAndPortsAreRebound) {
  machine_.create_domain(3);
  FakeGuest dom3(machine_.machine(), 3);
  start(-1, dom3, bind(dom3), "");
  EXPECT_EQ(dom3.call(support::kWrite, zstrings({"a"}) + "1").error(), "");
  EXPECT_TRUE(wait_for_log("rebinding the event channels: descriptor -1 is not open"));
}

TEST_F(SyntheticStream, H9_RingWithOversizedInputIsDisabledUntilReintroduced) {
  machine_.create_domain(3);
  FakeGuest dom3(machine_.machine(), 3);
  start(events_.get(), dom3, bind(dom3), std::string(20'000, 'x'));
  WireClient dom0(socket_path());
  EXPECT_EQ(dom0.call(support::kIsDomainIntroduced, zstrings({"3"})).payload, zstrings({"T"}));
  EXPECT_TRUE(wait_for_log(
      "dom3: requests or replies were in flight; the ring is disabled until the domain is "
      "introduced again"));
  dom3.send({.type = support::kRead, .req_id = 1, .tx_id = 0, .payload = zstrings({"/"})});
  EXPECT_FALSE(dom3.receive(100ms).has_value());
  ASSERT_EQ(dom0.call(support::kIntroduce, dom3.introduce_payload()).payload, zstrings({"OK"}));
  dom3.reinitialise();
  EXPECT_EQ(dom3.call(support::kWrite, zstrings({"a"}) + "1").error(), "");
}

TEST_F(SyntheticStream, F7_DomainWithReusedDomidInheritsNothing) {
  machine_.create_domain(3);
  {
    FakeGuest old_guest(machine_.machine(), 3);
    const std::uint32_t port = bind(old_guest);
    machine_.destroy(3);
    ASSERT_TRUE(machine_.wait_until_gone(3));
    machine_.create_domain(3);
    start(events_.get(), old_guest, port, "");
  }
  WireClient dom0(socket_path());
  EXPECT_EQ(dom0.call(support::kRead, zstrings({"/local/domain/3"})).error(), "ENOENT");
  EXPECT_EQ(dom0.call(support::kIsDomainIntroduced, zstrings({"3"})).payload, zstrings({"F"}));
  FakeGuest new_guest(machine_.machine(), 3);
  ASSERT_EQ(dom0.call(support::kIntroduce, new_guest.introduce_payload()).payload,
            zstrings({"OK"}));
  EXPECT_EQ(new_guest.call(support::kWrite, zstrings({"a"}) + "1").error(), "EACCES");
}

// Regression test: the stream had a unique ID for each domain, but libxenctrl does not report these
// IDs. Every guest was therefore treated as destroyed, and its nodes were removed.
TEST_F(SyntheticStream, Bug_H9_UnverifiableUniqueIdDoesNotReleaseDomain) {
  machine_.create_domain(3);
  FakeGuest dom3(machine_.machine(), 3);
  begin(migration::Version::k1, events_.get());
  const auto ring = put_ring(dom3, bind(dom3), 77);
  put(migration::Watch{.connection = ring, .path = "device", .token = "d"});
  put_domain_paths({&dom3});
  start_daemon();
  WireClient dom0(socket_path());
  ASSERT_EQ(support::write(dom3, "data", "1"), "");
  for (const char* const daemon : {"daemon 1", "daemon 2", "daemon 3"}) {
    SCOPED_TRACE(daemon);
    EXPECT_EQ(dom0.call(support::kIsDomainIntroduced, zstrings({"3"})).payload, zstrings({"T"}));
    EXPECT_EQ(support::read(dom3, "data"), "1");
    ASSERT_EQ(support::write(dom0, "/local/domain/3/device", daemon), "");
    EXPECT_THAT(dom3.drain(20ms), testing::Contains(Event{"device", "d"}));
    kill_daemon();
  }
  // The destruction of the domain must still be detected.
  machine_.destroy(3);
  EXPECT_TRUE(machine_.wait_until_gone(3));
  EXPECT_TRUE(machine_.wait_until_virq_handled());
  EXPECT_EQ(support::read(dom0, "/local/domain/3"), "ENOENT");
}

TEST_F(SyntheticStream, F8_UnverifiableUniqueIdDoesNotHideDomidReuse) {
  machine_.create_domain(3);
  {
    FakeGuest old_guest(machine_.machine(), 3);
    begin(migration::Version::k1, events_.get());
    (void)put_ring(old_guest, bind(old_guest), 77);
    put_domain_paths({&old_guest});
    machine_.destroy(3);
    ASSERT_TRUE(machine_.wait_until_gone(3));
    machine_.create_domain(3);
    start_daemon();
  }
  WireClient dom0(socket_path());
  EXPECT_EQ(support::read(dom0, "/local/domain/3"), "ENOENT");
  EXPECT_EQ(dom0.call(support::kIsDomainIntroduced, zstrings({"3"})).payload, zstrings({"F"}));
}

// Regression test: oxenstored lets a guest watch a path of 4,080 characters. The line for that
// watch did not fit in a reply, so `vxs watches` requested it again indefinitely.
TEST_F(SyntheticStream, Bug_ListsWatchWithLongPath) {
  machine_.create_domain(3);
  FakeGuest dom3(machine_.machine(), 3);
  begin(migration::Version::k1, events_.get());
  const auto ring = put_ring(dom3, bind(dom3));
  const std::string path = "/local/domain/3/" + std::string(4064, 'x');
  put(migration::Watch{.connection = ring, .path = path, .token = "long"});
  put(migration::Watch{.connection = ring, .path = "y", .token = "next"});
  put_domain_paths({&dom3});
  start_daemon();
  WireClient dom0(socket_path());
  std::string lines;
  for (const char* first : {"0", "1", "2"}) {
    lines +=
        dom0.call(support::kControl, zstrings({"vxs-watches", "/local/domain/3", first})).payload;
  }
  EXPECT_THAT(lines, HasSubstr("/xxx"));
  EXPECT_THAT(lines, HasSubstr(R"("long")"));
  EXPECT_THAT(lines, HasSubstr(R"("next")"));
  EXPECT_THAT(lines, Not(HasSubstr(client::more_line(0))));
}

}  // namespace
}  // namespace vxs::test
