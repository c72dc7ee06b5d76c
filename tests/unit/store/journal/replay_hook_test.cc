// Tests ReplayHook, through which recovery reports the newest records. The previous daemon may have
// exited before it sent their replies and watch events.
#include <map>

#include "tests/unit/store/journal/recovery_fixture.hh"

namespace vxs::store::test {
namespace {

/// The arguments of one call to the hook.
struct HookCall {
  Seq seq = 0;
  bool commit = false;
  std::uint64_t before = 0;
  std::uint64_t after = 0;
  bool system_matches = false;
  friend bool operator==(const HookCall&, const HookCall&) = default;
};

/// Returns the hook calls expected for the records in (from, last].
std::vector<HookCall> expected_calls(const Workload& w, Seq from, Seq last) {
  std::vector<HookCall> out;
  for (Seq seq = from + 1; seq <= last; ++seq) {
    const bool commit = w.kinds.at(seq) == 0;
    if (!commit && w.kinds.at(seq) != 3) continue;
    out.push_back({seq, commit, w.hash_at(seq - 1), w.hash_at(seq), true});
  }
  return out;
}

void install_hook(Workload& w, Seq from, std::vector<HookCall>& calls) {
  calls.clear();
  w.replay.from = from;
  w.replay.on_record = [&w, &calls](const ReplayedRecord& replayed) {
    const Seq seq = record_seq(replayed.record);
    calls.push_back({seq, std::holds_alternative<CommitRecord>(replayed.record),
                     replayed.before.state_hash(), replayed.after.state_hash(),
                     replayed.system == *w.systems.at(seq)});
  };
}

/// Returns the sequence number of each connection's newest request in (from, last].
std::map<ConnectionId, Seq> newest_requests(const Workload& w, Seq from, Seq last) {
  std::map<ConnectionId, Seq> out;
  for (const auto& [seq, request] : w.requests) {
    if (seq <= from || seq > last || request.connection == 0) continue;
    if (request.ordinal != 0) out[request.connection] = seq;
  }
  return out;
}

class ReplayHookTest : public RecoveryTest {
 protected:
  /// Recovers with several values of ReplayHook::from and compares the hook calls with the appended
  /// records.
  void expect_hook_calls(Workload& w, Seq last) {
    for (const Seq from : {Seq{0}, Seq{1}, last / 2, last - 1, last, last + 7}) {
      std::vector<HookCall> calls;
      install_hook(w, from, calls);
      ASSERT_TRUE(w.open()) << w.error.message;
      ASSERT_EQ(w.journal->last_seq(), last);
      EXPECT_EQ(calls, expected_calls(w, from, last)) << "after sequence number " << from;
      std::map<ConnectionId, Seq> requests;
      const auto& kinds = w.kinds;
      for (const auto& [connection, executed] : w.report.executed_requests) {
        requests[connection] = executed.seq;
        EXPECT_EQ(executed.ordinal, w.requests.at(executed.seq).ordinal);
        EXPECT_EQ(executed.error, kinds.at(executed.seq) == 1
                                      ? std::optional(protocol::ErrorCode::kAgain)
                                      : std::nullopt);
        EXPECT_EQ(executed.tx_id, kinds.at(executed.seq) == 0   ? 1U
                                  : kinds.at(executed.seq) == 1 ? 8U
                                                                : 0U);
      }
      EXPECT_EQ(requests, newest_requests(w, from, last)) << "after sequence number " << from;
      kill(w);
    }
  }
};

TEST_F(ReplayHookTest, ReportsRecordsWithTreesAndExecutedRequests) {
  env = FaultEnv(21);
  Workload w(env, small_options(), 13);
  fill(w, 300);
  expect_hook_calls(w, 300);
}

TEST_F(ReplayHookTest, ReportsTheReplyToEachOutcomeOfATransaction) {
  using enum AttemptOutcome;
  Workload w(env, small_options(), 19);
  ASSERT_TRUE(w.open());
  for (Seq seq = 0; const AttemptOutcome outcome : {kConflict, kAborted, kRefused, kUnchanged}) {
    ++seq;
    ASSERT_TRUE(w.journal->append(AttemptRecord{.seq = seq,
                                                .origin = {.connection = seq, .ordinal = 3},
                                                .tx_id = 8,
                                                .outcome = outcome,
                                                .error = protocol::ErrorCode::kNomem}));
  }
  kill(w);
  w.replay.from = 0;
  w.replay.on_record = [](const ReplayedRecord&) {};
  ASSERT_TRUE(w.open()) << w.error.message;
  const auto& executed = w.report.executed_requests;
  EXPECT_EQ(executed.at(1).error, protocol::ErrorCode::kAgain);
  EXPECT_EQ(executed.at(2).error, std::nullopt);
  EXPECT_EQ(executed.at(2).tx_id, 8U);
  EXPECT_EQ(executed.at(3).error, protocol::ErrorCode::kNomem);
  EXPECT_EQ(executed.at(4).error, std::nullopt);
}

TEST_F(ReplayHookTest, ReportsNothingUnlessRequested) {
  Workload w(env, small_options(), 19);
  fill(w, 40);
  w.replay.on_record = [](const ReplayedRecord&) { ADD_FAILURE(); };
  ASSERT_TRUE(w.open());
  EXPECT_TRUE(w.report.executed_requests.empty());
}

TEST_F(ReplayHookTest, DoesNotReportTornTail) {
  Workload w(env, small_options(/*needs_quorum=*/true), 14);
  fill(w, 60);
  for (const auto& file : segments()) {
    const std::uint64_t offset = find_seq(file, 58);
    if (offset != 0) env.put_file(file, env.contents(file).substr(0, offset + 25));
  }
  expect_hook_calls(w, 57);
}

TEST_F(ReplayHookTest, DoesNotReportRecordsCoveredByCheckpoint) {
  Workload w(env, small_options(), 15);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 40; ++i) {
    ASSERT_TRUE(w.commit());
    if (i == 29) {
      ASSERT_TRUE(w.checkpoint());
    }
  }
  kill(w);
  std::vector<HookCall> calls;
  install_hook(w, 10, calls);
  ASSERT_TRUE(w.open());
  EXPECT_GT(w.report.checkpoint_seq, *w.replay.from);
  ASSERT_FALSE(calls.empty());
  EXPECT_GT(calls.front().seq, 30U);
  for (const auto& [connection, executed] : w.report.executed_requests)
    EXPECT_GT(executed.seq, 30U);
}

TEST_F(ReplayHookTest, SkipsInapplicableRecordAndReportsEarlierOnesOnce) {
  Workload w(env, small_options(), 16);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(w.commit());
  Change changes[2];
  changes[0].path = "/";
  changes[0].value = "half";
  changes[1].kind = ChangeKind::kRemove;
  changes[1].path = "/nowhere";
  ASSERT_TRUE(w.journal->append(CommitRecord{.seq = 31,
                                             .origin = {.connection = 99, .ordinal = 1},
                                             .kind = CommitKind::kSingle,
                                             .changes = changes}));
  kill(w);
  w.options.accept_damage = true;
  std::vector<HookCall> calls;
  install_hook(w, 0, calls);
  ASSERT_TRUE(w.open());
  EXPECT_EQ(calls, expected_calls(w, 0, 30));
  EXPECT_FALSE(w.report.executed_requests.contains(99));
}

TEST_F(ReplayHookTest, DoesNotReportDiscardedStateFromAnotherBoot) {
  Workload w(env, small_options(), 17);
  fill(w, 40);
  w.options.boot_id = kOtherBoot;
  w.options.restore_on_reboot = false;
  std::vector<HookCall> calls;
  install_hook(w, 0, calls);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_TRUE(calls.empty());
  EXPECT_TRUE(w.report.executed_requests.empty());
}

TEST_F(ReplayHookTest, ReportsWhetherDomainWasAlreadyIntroduced) {
  Workload w(env, small_options(), 18);
  ASSERT_TRUE(w.open());
  Seq seq = 0;
  const auto append = [&](const StateChange& change) {
    ASSERT_TRUE(w.journal->append(StateRecord{++seq, 0, change}));
  };
  append(DomainDiscovered{.domid = 5, .incarnation = 1});
  append(DomainIntroduced{.domid = 5, .incarnation = 1, .connection = 4});
  append(DomainIntroduced{.domid = 5, .incarnation = 1, .connection = 4});
  append(DomainRemoved{.domid = 5});
  append(DomainDiscovered{.domid = 6, .incarnation = 5});
  append(DomainRemoved{.domid = 6});
  kill(w);
  std::vector<bool> was_introduced;
  w.replay.from = 0;
  w.replay.on_record = [&was_introduced](const ReplayedRecord& r) {
    was_introduced.push_back(r.was_introduced);
  };
  ASSERT_TRUE(w.open());
  EXPECT_EQ(was_introduced, (std::vector<bool>{false, false, true, true, false, false}));
}

}  // namespace
}  // namespace vxs::store::test
