// Variants of CoreTest in which a record becomes durable only after its request has been executed:
// either under the test's control or at the end of the loop iteration.
#pragma once

#include <gmock/gmock.h>

#include <cstdint>
#include <string>

#include "tests/daemon/core/core_fixture.hh"

namespace vxs::test {

// Records become durable only when the test calls make_durable().
class Later : public CoreTest {
 protected:
  Later() : CoreTest(FakeJournal::Mode::kLater) {}
  explicit Later(daemon::ServerOptions options) : CoreTest(FakeJournal::Mode::kLater, options) {}

  void safe() {
    server.end_of_pass();
    journal.make_safe(journal.last_seq());
    server.end_of_pass();
  }
  // Writes a node, makes the write durable and consumes the reply.
  void put(daemon::Connection& connection, const std::string& path, const std::string& value) {
    begin(connection, wire::kWrite, zstrings({path}) + value);
    safe();
    ASSERT_THAT(take(connection), testing::Contains("OK"));
  }
  // Adds a watch, makes it durable, and consumes the reply and the initial event.
  void watch(daemon::Connection& connection, const std::string& path, const std::string& token) {
    begin(connection, wire::kWatch, zstrings({path, token}));
    safe();
    ASSERT_THAT(take(connection), testing::ElementsAre("OK", "event " + path + " " + token));
  }
  std::uint32_t safe_start(daemon::Connection& connection) {
    begin(connection, wire::kTransactionStart, zstrings({""}));
    safe();
    return static_cast<std::uint32_t>(std::stoul(take(connection).at(0)));
  }
};

// Records become durable at the end of the loop iteration, as with pwrite segments.
class OnFlush : public CoreTest {
 protected:
  OnFlush() : CoreTest(FakeJournal::Mode::kOnFlush) {}
};

}  // namespace vxs::test
