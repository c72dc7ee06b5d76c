// The fixture for quota tests. It adds guest connections to CoreTest, with a fake ring transport
// that only records which domains are throttled.
#pragma once

#include <gmock/gmock.h>

#include <map>

#include "tests/support/daemon/core_fixture.hh"

namespace vxs::test {

class ThrottlingRings final : public daemon::Rings {
 public:
  std::map<DomId, bool> throttled_domains;
  tl::expected<daemon::Port, daemon::AttachError> attach(DomId, daemon::Port, bool) override {
    return tl::unexpected(daemon::AttachError{.code = EINVAL});
  }
  void serve(DomId, daemon::Connection&, StartMode) override {}
  void reintroduce(DomId, daemon::Port) override {}
  void detach(DomId) override {}
  void set_throttled(DomId domid, bool throttled) override { throttled_domains[domid] = throttled; }
};

// A base class of QuotaTest, so that `rings` is constructed before CoreTest's Server, which keeps a
// pointer to it.
class RingsHolder {
 protected:
  ThrottlingRings rings;
};

class QuotaTest : private RingsHolder, public CoreTest {
 protected:
  explicit QuotaTest(FakeJournal::Mode mode = FakeJournal::Mode::kImmediate,
                     daemon::ServerOptions options = {})
      : CoreTest(mode, options, &rings) {}

  using RingsHolder::rings;

  // Creates a guest with a ring connection and a domain path that it owns.
  daemon::Connection& make_guest(DomId domid) {
    domains.apply(store::DomainDiscovered{.domid = domid});
    const std::string domain_path = "/local/domain/" + std::to_string(domid);
    EXPECT_EQ(write(dom0, domain_path, ""), "OK");
    EXPECT_EQ(call(dom0, wire::kSetPerms, zstrings({domain_path, "n" + std::to_string(domid)})),
              "OK");
    daemon::Connection::Peer peer;
    peer.id = 1000 + domid;
    peer.caller.domid = domid;
    peer.caller.privileged = false;
    peer.features = daemon::kOfferedFeatures;
    peer.ring = true;
    return with_output(server.add_connection(std::move(peer)));
  }
  void set_quota(DomId domid, const std::string& name, std::uint64_t value) {
    ASSERT_EQ(
        call(dom0, wire::kSetQuota, zstrings({std::to_string(domid), name, std::to_string(value)})),
        "OK");
  }
  // Sends a write and discards the connection's output, leaving events for other connections
  // queued. Returns false without sending if the connection is throttled.
  bool write_if_ready(daemon::Connection& connection, const std::string& path,
                      const std::string& value) {
    if (!connection.ready()) return false;
    send_request(connection, wire::kWrite, zstrings({path}) + value);
    connection.outbox.sent(connection.outbox.sendable().size());
    return true;
  }
  std::string mkdir(daemon::Connection& connection, const std::string& path,
                    std::uint32_t tx_id = 0) {
    return call(connection, wire::kMkdir, zstrings({path}), tx_id);
  }
  std::string watch(daemon::Connection& connection, const std::string& path,
                    const std::string& token) {
    return call(connection, wire::kWatch, zstrings({path, token}));
  }
  std::string set_perms(daemon::Connection& connection, const std::string& path,
                        std::initializer_list<std::string_view> entries) {
    std::string payload = zstrings({path});
    for (const auto entry : entries) payload += zstrings({entry});
    return call(connection, wire::kSetPerms, payload);
  }
  std::string control(std::initializer_list<std::string_view> args) {
    std::string payload;
    for (const auto arg : args) payload += zstrings({arg});
    return call(dom0, wire::kControl, payload);
  }
  const daemon::Account::Usage& quota_usage(const daemon::Connection& guest, config::Quota quota) {
    return guest.account->usage(quota);
  }
  // Checks that the accounted usage matches the actual usage.
  void check_accounting() { EXPECT_EQ(control({"check"}), "OK"); }

  daemon::Connection& dom0 = connect();
  daemon::Connection& guest = make_guest(5);
};

}  // namespace vxs::test
