// Fixture that runs a Server in-process, without a transport. Send requests with call() or
// send_request(), and collect replies and watch events with take_output().
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "daemon/server/server.hh"
#include "tests/support/daemon/fake_journal.hh"
#include "tests/support/daemon/output.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {

using support::zstrings;
namespace wire = support;  // message types

// A clock that advances only when the test changes `now_us`.
class ManualClock final : public daemon::Clock {
 public:
  std::int64_t now_us = 1'000'000;
  std::int64_t wall_us() override { return now_us; }
  std::int64_t monotonic_us() override { return now_us; }
};

// Records log messages and trace events for the test to inspect.
class CollectingObserver final : public daemon::Observer {
 public:
  std::vector<std::string> warnings, infos, errors;
  std::vector<std::string> traced;  // "acc" and "wrl" trace events, if enabled by enable_trace()
  void enable_trace(logging::TraceSwitch which) {
    enabled_switches_ |= static_cast<std::uint8_t>(which);
  }
  void request_in(const daemon::Peer&, const protocol::Header&, std::string_view) override {}
  void message_out(logging::TraceDirection, const daemon::Peer&, const protocol::Header&,
                   std::string_view) override {}
  void object_event(bool, std::string_view, const void*) override {}
  void usage_changed(DomId domid, std::string_view resource, std::uint64_t current,
                     std::int64_t delta) override {
    traced.push_back(fmt::format("{} {} {} ({:+})", domid, resource, current, delta));
  }
  void rate_limited(DomId domid, std::string_view message) override {
    traced.push_back(fmt::format("{} {}", domid, message));
  }
  void warn(std::string_view message) override { warnings.emplace_back(message); }
  void info(std::string_view message) override { infos.emplace_back(message); }
  void error(std::string_view message) override { errors.emplace_back(message); }
};

class CoreTest : public testing::Test {
 protected:
  explicit CoreTest(FakeJournal::Mode mode = FakeJournal::Mode::kImmediate,
                    daemon::ServerOptions options = {}, daemon::Rings* rings = nullptr)
      : journal(mode),
        head(stats, perms,
             store::Tree(stats, make_perms({{0}}), make_perms({{0}}),
                         make_perms({{0}, world_readable()})),
             0),
        domains(0, {}),
        server(options, journal, clock, head, domains, observer,
               daemon::Xen{.hypervisor = nullptr, .rings = rings}) {}

  static protocol::PermEntry world_readable() {
    return {.domid = kDomIdAny, .access = protocol::Access::kRead};
  }
  store::PermRef make_perms(const std::vector<protocol::PermEntry>& entries) {
    return perms.intern(entries);
  }

  // Adds a socket connection for `domid`. Only dom0 is privileged.
  daemon::Connection& connect(DomId domid = 0, DomId target = kDomIdInvalid) {
    daemon::Connection::Peer peer;
    peer.id = ++last_id_;
    peer.caller.domid = domid;
    peer.caller.privileged = domid == 0;
    peer.caller.target = target;
    peer.features = daemon::kOfferedFeatures;
    return with_output(server.add_connection(std::move(peer)));
  }

  // Submits a request. Its reply appears in take_output() once it has been released.
  void send_request(daemon::Connection& connection, std::uint32_t type, std::string_view payload,
                    std::uint32_t tx_id = 0) {
    ASSERT_TRUE(connection.ready());
    server.handle(connection,
                  protocol::Header{.type = type,
                                   .req_id = 7,
                                   .tx_id = tx_id,
                                   .len = static_cast<std::uint32_t>(payload.size())},
                  payload);
  }

  // Removes all released messages from the outbox and returns them as text. A reply is "OK", an
  // error name such as "ENOENT", or a value. A watch event is "event PATH TOKEN".
  static std::vector<std::string> take_output(daemon::Connection& connection) {
    std::vector<std::string> texts;
    while (true) {
      const auto frame = protocol::decode_frame(connection.outbox.sendable());
      if (frame.status != protocol::DecodeStatus::kFrame) break;
      std::string text(frame.payload);
      if (frame.header.type == wire::kWatchEvent) {
        text = "event " + text;
        std::replace(text.begin(), text.end(), '\0', ' ');
      }
      while (!text.empty() && (text.back() == '\0' || text.back() == ' ')) text.pop_back();
      texts.push_back(std::move(text));
      connection.outbox.sent(frame.consumed);
    }
    return texts;
  }

  // Submits a request and returns its reply, or "no reply" if the reply is held. Discards any watch
  // events queued on the connection.
  std::string call(daemon::Connection& connection, std::uint32_t type, std::string_view payload,
                   std::uint32_t tx_id = 0) {
    (void)take_output(connection);
    send_request(connection, type, payload, tx_id);
    std::string reply = "no reply";
    for (const auto& text : take_output(connection)) {
      if (!text.starts_with("event ")) reply = text;
    }
    return reply;
  }
  std::string write(daemon::Connection& connection, const std::string& path,
                    const std::string& value, std::uint32_t tx_id = 0) {
    return call(connection, wire::kWrite, zstrings({path}) + value, tx_id);
  }
  std::string read(daemon::Connection& connection, const std::string& path,
                   std::uint32_t tx_id = 0) {
    return call(connection, wire::kRead, zstrings({path}), tx_id);
  }
  // Starts a transaction and returns its ID.
  std::uint32_t start(daemon::Connection& connection) {
    return static_cast<std::uint32_t>(
        std::stoul(call(connection, wire::kTransactionStart, zstrings({""}))));
  }
  // Commits ("T") or aborts ("F") a transaction.
  std::string end(daemon::Connection& connection, std::uint32_t tx_id, const char* commit = "T") {
    return call(connection, wire::kTransactionEnd, zstrings({commit}), tx_id);
  }

  store::PermTable perms;
  store::TreeStats stats;
  FakeJournal journal;
  ManualClock clock;
  CollectingObserver observer;
  transactions::Head head;
  daemon::Domains domains;
  daemon::Server server;

 private:
  ConnectionId last_id_ = 0;
};

using Texts = std::vector<std::string>;

}  // namespace vxs::test
