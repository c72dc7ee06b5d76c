// Tests recovery from a session area (the shared memory with one slot of state per connection) that
// a crashing daemon corrupted, or that has the layout of another version. A connection whose slot
// is lost must be closed, not treated as a new client.
#include <fcntl.h>
#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <thread>

#include "daemon/session/layout.hh"
#include "store/base/descriptor.hh"
#include "tests/support/daemon/session_area.hh"
#include "tests/support/eventually.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using daemon::session_layout::Control;
using daemon::test::RawArea;
using support::WireClient;
using support::zstrings;

/// Sets up a client that is partway through sending a WRITE. The unsent value is itself a valid
/// request, which a daemon that lost its position in the stream would execute.
class DamagedSession : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(bystander_.call(support::kWrite, zstrings({"/a"}) + "init").error(), "");
    ASSERT_EQ(victim_.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
    begin_write(victim_);
    // The reply to this later request shows that the daemon has read the partial WRITE.
    ASSERT_EQ(bystander_.call(support::kWrite, zstrings({"/a"}) + "value").error(), "");
  }
  void TearDown() override {
    if (HasFailure()) std::printf("daemon output:\n%s\n", supervised_.output().c_str());
  }

  static std::string embedded_request() {
    return support::encode({support::kWrite, 9, 0, zstrings({"/evil"}) + "data"});
  }
  void begin_write(WireClient& client) {
    const std::string frame =
        support::encode({support::kWrite, 8, 0, zstrings({"/value"}) + embedded_request()});
    client.send_bytes(std::string_view(frame).substr(0, frame.size() - embedded_request().size()));
  }
  static void end_write(WireClient& client) {
    try {
      client.send_bytes(embedded_request());
    } catch (const support::WireError&) {  // The daemon has already closed the connection.
    }
  }

  /// Kills the daemon and applies `change` to the session area held by the supervisor.
  void damage(const std::function<void(const RawArea&)>& change) {
    supervised_.kill_and_hold();
    const Descriptor fd = area();
    ASSERT_TRUE(fd) << "the supervisor has no session area";
    change(RawArea(fd.get()));
  }
  [[nodiscard]] Descriptor area() const {
    const std::string file = support::session_area_path(supervised_.supervisor_pid());
    return Descriptor(::open(file.c_str(), O_RDWR | O_CLOEXEC));
  }
  /// Returns the slot of the most recently connected client.
  static Control& newest_slot(const RawArea& area) {
    Control* found = nullptr;
    for (std::uint32_t index = 0; index < area.header().slots; ++index) {
      if (area.state(index) == daemon::session_layout::kFree) continue;
      Control& candidate = area.control(index);
      if (found == nullptr || candidate.connection > found->connection) found = &candidate;
    }
    return *found;
  }

  support::VxenstoredProcess supervised_{{.parent_dir = "/dev/shm"}};
  WireClient bystander_{supervised_.socket_path()};
  WireClient victim_{supervised_.socket_path()};
};

// Regression tests (this one and the next): a connection whose slot was lost was treated as a new
// client, and the rest of its partial request was parsed as a new request.
TEST_F(DamagedSession, Bug_ClosesOnlyClientWithDamagedSlot) {
  damage([](const RawArea& area) { newest_slot(area).selector = 7; });
  end_write(victim_);
  supervised_.resume_supervisor();
  EXPECT_TRUE(victim_.closed_by_peer(support::kDefaultTimeout));
  EXPECT_EQ(bystander_.call(support::kRead, zstrings({"/a"})).payload, "value");
  EXPECT_EQ(bystander_.call(support::kRead, zstrings({"/evil"})).error(), "ENOENT");
  EXPECT_EQ(bystander_.call(support::kRead, zstrings({"/value"})).error(), "ENOENT");
}

TEST_F(DamagedSession, Bug_LayoutMismatchClosesExistingClientsAndServesNewOnes) {
  damage([](const RawArea& area) { ++area.header().version; });
  end_write(victim_);
  WireClient new_client(supervised_.socket_path());
  supervised_.resume_supervisor();
  EXPECT_TRUE(victim_.closed_by_peer(support::kDefaultTimeout));
  EXPECT_TRUE(bystander_.closed_by_peer(support::kDefaultTimeout));
  EXPECT_EQ(new_client.call(support::kRead, zstrings({"/a"})).payload, "value");
  EXPECT_EQ(new_client.call(support::kRead, zstrings({"/evil"})).error(), "ENOENT");
  EXPECT_EQ(new_client.call(support::kRead, zstrings({"/value"})).error(), "ENOENT");
  // The new connection is preserved like any other.
  supervised_.kill_daemon();
  EXPECT_EQ(new_client.call(support::kRead, zstrings({"/a"})).payload, "value");
}

}  // namespace
}  // namespace vxs::test
