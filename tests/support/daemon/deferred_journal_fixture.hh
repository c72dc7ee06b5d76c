// A variant of CoreTest in which records become durable under the test's control.
#pragma once

#include <gmock/gmock.h>

#include <cstdint>
#include <string>

#include "tests/support/daemon/core_fixture.hh"

namespace vxs::test {

// Records become durable only when the test calls make_durable().
class DeferredJournalTest : public CoreTest {
 protected:
  DeferredJournalTest() : CoreTest(FakeJournal::Mode::kDeferred) {}
  explicit DeferredJournalTest(daemon::ServerOptions options)
      : CoreTest(FakeJournal::Mode::kDeferred, options) {}

  void make_durable() {
    server.end_iteration();
    journal.mark_durable(journal.last_seq());
    server.end_iteration();
  }
  // Writes a node, makes the write durable and consumes the reply.
  void put(daemon::Connection& connection, const std::string& path, const std::string& value) {
    send_request(connection, wire::kWrite, zstrings({path}) + value);
    make_durable();
    ASSERT_THAT(take_output(connection), testing::Contains("OK"));
  }
  // Adds a watch, makes it durable, and consumes the reply and the initial event.
  void watch(daemon::Connection& connection, const std::string& path, const std::string& token) {
    send_request(connection, wire::kWatch, zstrings({path, token}));
    make_durable();
    ASSERT_THAT(take_output(connection), testing::ElementsAre("OK", "event " + path + " " + token));
  }
  std::uint32_t start_durably(daemon::Connection& connection) {
    send_request(connection, wire::kTransactionStart, zstrings({""}));
    make_durable();
    return static_cast<std::uint32_t>(std::stoul(take_output(connection).at(0)));
  }
};

}  // namespace vxs::test
