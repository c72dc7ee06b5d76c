// Tests for the rules that apply to unprivileged guests. Socket clients are always privileged, so
// these tests drive Server directly. IDs in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "daemon/server/initial_tree.hh"
#include "daemon/server/server.hh"
#include "tests/support/daemon/output.hh"

namespace vxs::daemon {
namespace {

using protocol::MessageType;
using testing::ElementsAre;
using testing::IsEmpty;

/// A journal that discards records and reports them as durable immediately.
class NullJournal final : public store::Journal {
 public:
  [[nodiscard]] Seq last_seq() const noexcept override { return last_; }
  [[nodiscard]] Seq durable_seq() const noexcept override { return last_; }
  [[nodiscard]] bool append_is_durable() const noexcept override { return true; }
  [[nodiscard]] Result<void> append(const store::Record&) override {
    ++last_;
    return {};
  }
  [[nodiscard]] bool failing() const noexcept override { return false; }
  [[nodiscard]] bool probe() override { return true; }
  [[nodiscard]] bool wants_preparation() const noexcept override { return false; }
  void prepare() override {}
  [[nodiscard]] std::uint64_t bytes() const noexcept override { return 0; }
  [[nodiscard]] std::uint64_t bytes_since_checkpoint() const noexcept override { return 0; }
  void checkpoint_done(Seq) override {}
  void history_done(Seq) override {}

 private:
  Seq last_ = 0;
};

class FixedClock final : public Clock {
 public:
  std::int64_t wall_us() override { return 1; }
  std::int64_t monotonic_us() override { return 1; }
};

class Guest : public testing::Test {
 protected:
  Guest() {
    EXPECT_TRUE(commit_initial_tree(server_));
    dom0(MessageType::kWrite, "/pub|");
    dom0(MessageType::kSetPerms, "/pub|n0|r5|");
    dom0(MessageType::kWrite, "/pub/priv|secret");
    dom0(MessageType::kSetPerms, "/pub/priv|n0|");
    dom0(MessageType::kWrite, "/dom5|");
    dom0(MessageType::kSetPerms, "/dom5|n5|");
  }

  Connection& add(transactions::Caller caller) {
    Connection::Peer peer;
    peer.id = ++last_connection_id_;
    peer.caller = caller;
    peer.features = kOfferedFeatures;
    return test::with_output(server_.add_connection(std::move(peer)));
  }
  static transactions::Caller guest(DomId domid) {
    transactions::Caller caller;
    caller.domid = domid;
    caller.privileged = false;
    return caller;
  }

  /// Executes a request and returns the reply payload, or an error such as "!ENOENT". In both
  /// payloads, "|" represents NUL.
  std::string request(Connection& connection, MessageType type, std::string payload, TxId tx = 0) {
    std::replace(payload.begin(), payload.end(), '|', '\0');
    const protocol::Header header{.type = static_cast<std::uint32_t>(type),
                                  .req_id = 1,
                                  .tx_id = tx,
                                  .len = static_cast<std::uint32_t>(payload.size())};
    server_.handle(connection, header, payload);
    std::string reply = "no reply";
    take_frames(connection, [&](const protocol::Header& reply_header, std::string text) {
      reply = reply_header.type == static_cast<std::uint32_t>(MessageType::kError)
                  ? "!" + text.substr(0, text.size() - 1)
                  : std::move(text);
    });
    return reply;
  }
  std::string dom0(MessageType type, const std::string& payload) {
    return request(dom0_, type, payload);
  }

  /// Returns the paths of the watch events sent to `connection` since the last call.
  std::vector<std::string> take_event_paths(Connection& connection) {
    take_frames(connection, [](const protocol::Header&, const std::string&) {});
    return std::exchange(events_[connection.id()], {});
  }

  template <typename ReplyHandler>
  void take_frames(Connection& connection, ReplyHandler on_reply) {
    std::string_view bytes = connection.outbox.sendable();
    const std::size_t total_size = bytes.size();
    while (!bytes.empty()) {
      const auto frame = protocol::decode_frame(bytes);
      ASSERT_EQ(frame.status, protocol::DecodeStatus::kFrame);
      std::string text(frame.payload);
      std::replace(text.begin(), text.end(), '\0', '|');
      if (frame.header.type == static_cast<std::uint32_t>(MessageType::kWatchEvent)) {
        events_[connection.id()].push_back(text.substr(0, text.find('|')));
      } else {
        on_reply(frame.header, text);
      }
      bytes.remove_prefix(frame.consumed);
    }
    connection.outbox.sent(total_size);
  }

  store::TreeStats stats_;
  store::PermTable perms_;
  transactions::Head head_{stats_, perms_, initial_tree(stats_, perms_), 0};
  NullJournal journal_;
  FixedClock clock_;
  Domains domains_{0, {}};
  NullObserver observer_;
  Server server_{ServerOptions{}, journal_, clock_, head_, domains_, observer_};
  std::map<ConnectionId, std::vector<std::string>> events_;
  ConnectionId last_connection_id_ = 0;
  Connection& dom0_ = add({});
  Connection& guest_ = add(guest(5));
};

TEST_F(Guest, B0_3_J6_PrivilegeIsCheckedBeforeArguments) {
  for (const MessageType type :
       {MessageType::kControl, MessageType::kIntroduce, MessageType::kRelease,
        MessageType::kIsDomainIntroduced, MessageType::kResume, MessageType::kSetTarget,
        MessageType::kSetFeature, MessageType::kGetQuota, MessageType::kSetQuota}) {
    EXPECT_EQ(request(guest_, type, ""), "!EACCES");
    EXPECT_EQ(request(guest_, type, "", 77), "!EACCES") << "privilege is checked before tx_id";
  }
}

TEST_F(Guest, B19_CanQueryOnlyOwnFeatures) {
  EXPECT_EQ(request(guest_, MessageType::kGetFeature, ""), "15|");
  EXPECT_EQ(request(guest_, MessageType::kGetFeature, "|"), "!EACCES");
  EXPECT_EQ(request(guest_, MessageType::kGetFeature, "6|"), "!EACCES");
}

TEST_F(Guest, B1_B2_B4_C9_EnforcesNodePermissions) {
  EXPECT_EQ(request(guest_, MessageType::kRead, "/pub|"), "");
  EXPECT_EQ(request(guest_, MessageType::kRead, "/pub/priv|"), "!EACCES");
  EXPECT_EQ(request(guest_, MessageType::kWrite, "/pub|x"), "!EACCES");
  EXPECT_EQ(request(guest_, MessageType::kRm, "/pub|"), "!EACCES");
  EXPECT_EQ(request(guest_, MessageType::kMkdir, "/pub|"), "!EACCES")
      << "B3: even if the node exists";
  EXPECT_EQ(request(guest_, MessageType::kWrite, "/dom5|x"), "OK|");
  EXPECT_EQ(request(guest_, MessageType::kRm, "/|"), "!EACCES");
}

TEST_F(Guest, C11_C12_OwnsEveryNodeItCreates) {
  dom0(MessageType::kSetPerms, "/pub|n0|b5|");
  EXPECT_EQ(request(guest_, MessageType::kWrite, "/pub/mine|x"), "OK|");
  EXPECT_EQ(request(guest_, MessageType::kGetPerms, "/pub/mine|"), "n5|b5|");
  transactions::Caller stub = guest(6);
  stub.target = 5;
  Connection& stub_domain = add(stub);
  EXPECT_EQ(request(stub_domain, MessageType::kWrite, "/dom5/stub|x"), "OK|");
  EXPECT_EQ(request(stub_domain, MessageType::kGetPerms, "/dom5/stub|"), "n6|");
  EXPECT_EQ(request(stub_domain, MessageType::kSetPerms, "/dom5|n5|r9|"), "OK|");
}

TEST_F(Guest, B8_6_J12_XSA352_CannotChangeNodeOwner) {
  EXPECT_EQ(request(guest_, MessageType::kSetPerms, "/dom5|n6|"), "!EPERM");
  EXPECT_EQ(request(guest_, MessageType::kSetPerms, "/dom5|n5|w6|"), "OK|");
  EXPECT_EQ(request(guest_, MessageType::kSetPerms, "/pub|n5|"), "!EACCES");
  EXPECT_EQ(dom0(MessageType::kGetPerms, "/dom5|"), "n5|w6|");
}

TEST_F(Guest, C14_EnoentRequiresReadableAncestor) {
  EXPECT_EQ(request(guest_, MessageType::kRead, "/pub/missing|"), "!ENOENT");
  EXPECT_EQ(request(guest_, MessageType::kRead, "/tool/missing|"), "!EACCES");
  EXPECT_EQ(request(guest_, MessageType::kRead, "/dom5/a/b|"), "!ENOENT");
}

TEST_F(Guest, C4_K3_RelativePathsResolveAgainstDomainPath) {
  dom0(MessageType::kWrite, "/local/domain/5|");
  dom0(MessageType::kSetPerms, "/local/domain/5|n5|");
  EXPECT_EQ(request(guest_, MessageType::kWrite, "device/vif/0|x"), "OK|");
  EXPECT_EQ(dom0(MessageType::kRead, "/local/domain/5/device/vif/0|"), "x");
  request(guest_, MessageType::kWatch, "device|t|");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("device"));
  dom0(MessageType::kWrite, "/local/domain/5/device/vif/0|y");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("device/vif/0"));
}

TEST_F(Guest, B9_CanWatchAnyPathAndReceivesInitialEvent) {
  for (const char* path : {"/", "/pub/priv", "/no/such/node", "@introduceDomain"}) {
    EXPECT_EQ(request(guest_, MessageType::kWatch, std::string(path) + "|t|"), "OK|");
    EXPECT_THAT(take_event_paths(guest_), ElementsAre(path));
  }
}

TEST_F(Guest, D8_J6_XSA115_ReceivesNoEventsForUnreadableNodes) {
  request(guest_, MessageType::kWatch, "/|t|");
  (void)take_event_paths(guest_);
  dom0(MessageType::kWrite, "/tool/hidden|x");
  dom0(MessageType::kRm, "/tool/hidden|");
  dom0(MessageType::kWrite, "/pub/priv/below|x");
  EXPECT_THAT(take_event_paths(guest_), IsEmpty());
  dom0(MessageType::kWrite, "/pub|x");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("/pub"));
}

TEST_F(Guest, D9_ReceivesEventsIfParentIsReadable) {
  request(guest_, MessageType::kWatch, "/pub|t|");
  (void)take_event_paths(guest_);
  dom0(MessageType::kWrite, "/pub/priv|x");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("/pub/priv"));
  dom0(MessageType::kRm, "/pub/priv|");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("/pub/priv"));
}

TEST_F(Guest, D7_ReceivesEventIfNodeWasReadableBeforeChange) {
  dom0(MessageType::kWrite, "/tool/open|x");
  dom0(MessageType::kSetPerms, "/tool/open|n0|r5|");
  request(guest_, MessageType::kWatch, "/tool/open|t|");
  (void)take_event_paths(guest_);
  dom0(MessageType::kSetPerms, "/tool/open|n0|");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("/tool/open"));
  dom0(MessageType::kWrite, "/tool/open|y");
  EXPECT_THAT(take_event_paths(guest_), IsEmpty());
  dom0(MessageType::kSetPerms, "/tool/open|n0|r5|");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("/tool/open"));
  dom0(MessageType::kRm, "/tool/open|");
  EXPECT_THAT(take_event_paths(guest_), ElementsAre("/tool/open"));
}

TEST_F(Guest, D13_TransactionalRemovalChecksOnlyOldNodePermissions) {
  request(guest_, MessageType::kWatch, "/pub|t|");
  (void)take_event_paths(guest_);
  request(dom0_, MessageType::kTransactionStart, "|");
  request(dom0_, MessageType::kRm, "/pub/priv|", 1);
  request(dom0_, MessageType::kTransactionEnd, "T|", 1);
  EXPECT_THAT(take_event_paths(guest_), IsEmpty()) << "the parent's permissions must be ignored";
}

TEST_F(Guest, C5_PathLimitIs2048BytesBelowDomainPath) {
  const std::string domain_path = "/local/domain/5";
  dom0(MessageType::kWrite, domain_path + "|");
  dom0(MessageType::kSetPerms, domain_path + "|n5|");
  const std::string longest(2048, 'p');
  EXPECT_EQ(request(guest_, MessageType::kWrite, longest + "|x"), "OK|");
  EXPECT_EQ(request(guest_, MessageType::kRead, domain_path + "/" + longest + "|"), "x");
  EXPECT_EQ(request(guest_, MessageType::kWrite, longest + "p|x"), "!EINVAL");
}

TEST(Outbox, Bug_PartiallySentEventIsRemovedFromDuplicateIndex) {
  // Send the output in chunks that end in the middle of an event.
  test::AttachedOutbox outbox;
  for (int i = 0; i < 10; ++i) {
    EXPECT_TRUE(outbox.append_event("/" + std::to_string(i), std::string(4000, 't'), true, 0, 0));
  }
  outbox.sent(30'000);
  while (!outbox.empty()) outbox.sent(std::min<std::size_t>(outbox.sendable().size(), 777));
  EXPECT_EQ(outbox.unsent_event_bytes(), 0U);
  EXPECT_TRUE(outbox.append_event("/7", std::string(4000, 't'), true, 0, 0))
      << "a sent event is not a duplicate";
  EXPECT_FALSE(outbox.append_event("/7", std::string(4000, 't'), true, 0, 0));
}

}  // namespace
}  // namespace vxs::daemon
