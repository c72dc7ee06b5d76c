// Tests the text format of the daemon's and the replicator's status.
#include <gtest/gtest.h>

#include <string>

#include "daemon/client/status.hh"

namespace vxs::client {
namespace {

/// Every key in the daemon's order. Scripts and older versions of vxs depend on this text.
constexpr const char* kFullStatus = R"(seq: 1
durable-seq: 2
journal: failing
journal-bytes: 3
connections: 4
watches: 5
transactions: 6
nodes: 7
tree-bytes: 8
snapshot-bytes: 9
requests: 10
failed-requests: 50
refused-requests: 51
commits: 11
merges: 12
conflicts: 13
events: 14
rejected-writes: 15
delayed-writes: 16
expired-events: 17
dropped-events: 18
coalesced-events: 19
missed-events: 20
missed-events-time-us: 21
missed-events-domid: 22
missed-events-watcher: dom0 connection 7 (pid 123 xl)
guest-missed-events: 23
guest-missed-events-time-us: 24
guest-missed-events-domid: 25
guest-missed-events-watcher: dom25
event-floods: 26
event-flood-time-us: 27
event-flood-domid: 28
event-flood-watcher: dom4
version: 0.1.0
pid: 29
boot-id: b
restarts: 30
state-dir: /state
journal-dir: /journal
journal-limit-bytes: 31
journal-overflow-bytes: 5
durability: quorum
supervisor: running
supervisor-pid: 32
confinement: no-new-privs seccomp
quota-exceeded-domains: dom7 dom5 and 3 more
host-ring: unattached
host-ring-domid: 33
host-ring-time-us: 34
host-ring-cause: cannot map the ring: Invalid argument
unserved-rings: 35
unserved-rings-domains: dom9
unserved-rings-time-us: 36
unserved-rings-cause: no grant
disabled-guests: dom10 dom11
rings: 37
ring-limit: 38
free-ring-slots: 39
lease-remaining-ms: -40
trace: off
trace-lines-lost: 41
poison-requests: 42
poison-request-file: /poison
history: suspended
history-repository: /history.git
history-confinement: off
history-seq: 43
history-lag: 44
history-lag-seconds: 4.5
history-commits: 45
history-packs: 46
history-over-quota-domains: none
history-min-free-bytes: 47
history-redact-written-bytes: 48
history-redact-total-bytes: 49
)";

TEST(StatusText, EveryKeyRoundTrips) {
  const Status status = parse_status(kFullStatus);
  EXPECT_EQ(status.other_lines, StatusLines{});
  EXPECT_EQ(to_text(status), kFullStatus);
  EXPECT_EQ(status.journal, JournalState::kFailing);
  EXPECT_EQ(status.supervisor, SupervisorState::kRunning);
  EXPECT_EQ(status.event_floods, (Status::Incident{26, 27, 28, "dom4"}));
  EXPECT_EQ(status.quota_exceeded_domains, (DomainList{{7, 5}, 3}));
  EXPECT_EQ(status.host_ring, (Status::HostRing{RingState::kUnattached, 33, 34,
                                                "cannot map the ring: Invalid argument"}));
  EXPECT_EQ(status.trace_file, "");
  EXPECT_EQ(status.history_over_quota_domains, DomainList{});
}

TEST(StatusText, EveryHistoryStateRoundTrips) {
  using enum HistoryState;
  std::string names;
  for (const HistoryState state : {kOk, kSuspended, kFailing, kCrashed, kUnavailable, kOff}) {
    Status status;
    status.history_state = state;
    EXPECT_EQ(parse_status(to_text(status)), status);
    names.append(to_text(state)).append(" ");
  }
  EXPECT_EQ(names, "ok suspended failing crashed unavailable off ");
}

TEST(StatusText, ToleratesMissingUnknownMalformedAndRepeatedLines) {
  Status expected;
  expected.seq = 1;
  expected.host_ring.state = RingState::kUnknown;
  expected.other_lines = {{"new key", "x"}, {"nodes", "many"}, {"seq", "2"}};
  EXPECT_EQ(parse_status("new key: x\nseq: 1\nno colon\nnodes: many\nseq: 2\nhost-ring: new"),
            expected);
  EXPECT_EQ(to_text(Status()), "");
}

TEST(StatusText, DomainListNamesAtMost20Domains) {
  DomainList list;
  for (DomId domid = 1; domid <= 20; ++domid) list.domids.push_back(domid);
  EXPECT_TRUE(to_text(list).ends_with(" dom19 dom20"));
  list.domids.push_back(21);
  EXPECT_TRUE(to_text(list).ends_with(" dom19 dom20 and 1 more"));
}

TEST(StatusText, ReplicatorStatusRoundTrips) {
  const std::string text =
      "role: leader\netcd: ok\nleader: a\nterm: 1\nseq: 2\nlease-remaining-ms: 3\n"
      "lag-seconds: 60.0\ntxn-latency-mean-ms: 0.5\ntxn-latency-max-ms: 1.5\nfailovers: 4\n"
      "errors: none\n";
  const ReplicatorStatus status = parse_replicator_status(text);
  EXPECT_EQ(status.other_lines, StatusLines{});
  EXPECT_EQ(status.lag_seconds, 60.0);
  EXPECT_EQ(status.errors, "");
  EXPECT_EQ(to_text(status), text);
}

}  // namespace
}  // namespace vxs::client
