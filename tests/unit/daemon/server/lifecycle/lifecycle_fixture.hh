// Fixture that runs a Server in-process on a fake hypervisor and fake rings.
#pragma once

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "daemon/server/server.hh"
#include "tests/support/daemon/core_fixture.hh"
#include "tests/unit/daemon/server/domains/owned_nodes.hh"
#include "tests/unit/daemon/server/lifecycle/fake_xen.hh"

namespace vxs::test {

// The state of one daemon process. The hypervisor, rings and journal outlive it, so a test can
// simulate a restart by replacing this object.
class DaemonCore {
 public:
  DaemonCore(store::Journal& journal, FakeHypervisor* hypervisor, FakeRings& rings,
             store::PermTable& perms, store::TreeStats& stats, store::Tree tree, Seq seq,
             daemon::ServerOptions options = {}, DomId store_domid = 0)
      : domains(store_domid, {}),
        head(stats, perms, std::move(tree), seq),
        server(options, journal, clock, head, domains, observer,
               daemon::Xen{.hypervisor = hypervisor, .rings = &rings}) {}

  ManualClock clock;
  CollectingObserver observer;
  daemon::Domains domains;
  transactions::Head head;
  daemon::Server server;
};

class LifecycleTest : public testing::Test {
 protected:
  explicit LifecycleTest(FakeJournal::Mode mode = FakeJournal::Mode::kImmediate,
                         daemon::ServerOptions options = {})
      : journal(mode) {
    core = std::make_unique<DaemonCore>(journal, &hypervisor, rings, perms, stats, initial_tree(),
                                        0, options);
    hypervisor.is_mapped = [this](DomId domid) { return rings.rings.contains(domid); };
    hypervisor.create_domain(0, 0);
    core->server.recover({}, hypervisor.list(), [this] { return attach_dom0_ring(); });
    dom0 = &socket();
    if (mode == FakeJournal::Mode::kDeferred) make_durable();
    (void)rings.take_log();
  }

  store::Tree initial_tree() {
    const std::vector<protocol::PermEntry> dom0_only{{.domid = 0}};
    const std::vector<protocol::PermEntry> world_readable{
        {.domid = 0}, {.domid = kDomIdAny, .access = protocol::Access::kRead}};
    return {stats, perms.intern(dom0_only), perms.intern(dom0_only), perms.intern(world_readable)};
  }
  daemon::HypervisorResult<daemon::Port> attach_dom0_ring() {
    const auto bound = rings.attach(0, dom0_port, false);
    if (!bound) return tl::unexpected(bound.error().code);
    return *bound;
  }

  daemon::Server& server() { return core->server; }
  daemon::Connection& socket() {
    daemon::Connection::Peer peer;
    peer.id = server().new_connection_id();
    return with_output(server().add_connection(std::move(peer)));
  }
  void make_durable() {
    server().end_iteration();
    journal.mark_durable(journal.last_seq());
    server().end_iteration();
  }
  void repair_journal() {
    journal.append_errno = 0;
    (void)server().tick();
  }

  void send_request(daemon::Connection& connection, std::uint32_t type, std::string_view payload,
                    std::uint32_t tx_id = 0) {
    ASSERT_TRUE(connection.ready());
    server().handle(connection,
                    protocol::Header{.type = type,
                                     .req_id = 7,
                                     .tx_id = tx_id,
                                     .len = static_cast<std::uint32_t>(payload.size())},
                    payload);
  }
  // Removes all released replies and watch events ("event PATH TOKEN") from the outbox and returns
  // them.
  static std::vector<std::string> take_output(daemon::Connection& connection) {
    std::vector<std::string> texts;
    while (true) {
      const auto frame = protocol::decode_frame(connection.outbox.sendable());
      if (frame.status != protocol::DecodeStatus::kFrame) break;
      std::string text(frame.payload);
      if (frame.header.type == wire::kWatchEvent) text = "event " + text;
      std::replace(text.begin(), text.end(), '\0', ' ');
      while (!text.empty() && text.back() == ' ') text.pop_back();
      texts.push_back(std::move(text));
      connection.outbox.sent(frame.consumed);
    }
    return texts;
  }
  // Submits a request and returns its reply, or "no reply" if the reply is held. Watch events are
  // saved for take_events().
  std::string call(daemon::Connection& connection, std::uint32_t type, std::string_view payload,
                   std::uint32_t tx_id = 0) {
    save_events(connection);
    send_request(connection, type, payload, tx_id);
    std::string reply = "no reply";
    for (const auto& text : take_output(connection)) {
      if (text.starts_with("event ")) {
        events_[connection.id()].push_back(text.substr(6));
      } else {
        reply = text;
      }
    }
    return reply;
  }
  std::string call(daemon::Connection& connection, std::uint32_t type,
                   std::initializer_list<std::string_view> strings, std::uint32_t tx_id = 0) {
    return call(connection, type, std::string_view(zstrings(strings)), tx_id);
  }
  // Returns the watch events received since the previous call, each as "PATH TOKEN".
  std::vector<std::string> take_events(daemon::Connection& connection) {
    save_events(connection);
    return std::exchange(events_[connection.id()], {});
  }

  std::string introduce(DomId domid, daemon::Port port = 3) {
    return call(*dom0, wire::kIntroduce, {std::to_string(domid), "77", std::to_string(port)});
  }
  std::string release(DomId domid) { return call(*dom0, wire::kRelease, {std::to_string(domid)}); }
  std::string is_introduced(DomId domid) {
    return call(*dom0, wire::kIsDomainIntroduced, {std::to_string(domid)});
  }
  std::string put(const std::string& path, std::initializer_list<std::string_view> list,
                  const std::string& value = "v") {
    const std::string reply = call(*dom0, wire::kWrite, std::string_view(zstrings({path}) + value));
    return reply == "OK" ? set_perms(*dom0, path, list) : reply;
  }
  std::string set_perms(daemon::Connection& connection, const std::string& path,
                        std::initializer_list<std::string_view> list) {
    std::string payload = zstrings({path});
    for (const auto entry : list) payload += zstrings({entry});
    return call(connection, wire::kSetPerms, std::string_view(payload));
  }
  std::string get_perms(const std::string& path) { return call(*dom0, wire::kGetPerms, {path}); }
  std::string read(daemon::Connection& connection, const std::string& path) {
    return call(connection, wire::kRead, {path});
  }
  std::string write(daemon::Connection& connection, const std::string& path,
                    const std::string& value) {
    return call(connection, wire::kWrite, std::string_view(zstrings({path}) + value));
  }
  std::string watch(daemon::Connection& connection, const std::string& path,
                    const std::string& token, std::optional<int> depth = {}) {
    std::string payload = zstrings({path, token});
    if (depth) payload += zstrings({std::to_string(*depth)});
    const std::string reply = call(connection, wire::kWatch, std::string_view(payload));
    (void)take_events(connection);
    return reply;
  }
  // Creates and introduces a guest, and returns its ring connection.
  daemon::Connection& guest(DomId domid, std::uint8_t handle_byte = 1) {
    hypervisor.create_domain(domid, handle_byte);
    EXPECT_EQ(introduce(domid), "OK");
    return *rings.rings.at(domid).connection;
  }
  void scan() {
    server().lifecycle().scan(hypervisor.list());
    while (server().has_more_work()) (void)server().end_iteration();
  }
  // Destroys the domain in the hypervisor and lets the server clean up after it.
  void destroy_domain(DomId domid) {
    hypervisor.domain_table.erase(domid);
    scan();
  }
  // Checks the node index against a walk of the whole tree.
  void expect_index_matches() {
    for (DomId domid = 1; domid < 32; ++domid) {
      if (core->domains.is_permanent(domid)) continue;
      EXPECT_EQ(nodes_from_index(server().node_cleaner().index(), domid),
                nodes_from_tree(core->head.tree(), domid))
          << domid;
    }
  }

  store::PermTable perms;
  store::TreeStats stats;
  FakeJournal journal;
  FakeHypervisor hypervisor;
  FakeRings rings;
  daemon::Port dom0_port = 1;
  std::unique_ptr<DaemonCore> core;
  daemon::Connection* dom0 = nullptr;

 private:
  void save_events(daemon::Connection& connection) {
    for (const auto& text : take_output(connection)) {
      if (text.starts_with("event ")) events_[connection.id()].push_back(text.substr(6));
    }
  }
  std::map<ConnectionId, std::vector<std::string>> events_;
};

}  // namespace vxs::test
