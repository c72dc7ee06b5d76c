#include "tests/unit/tools/vxs/ingest/ingested.hh"

namespace vxs::test {
namespace {

/// Expands "IN 0xa WRITE (/a 1)" to the format of Xen 4.11 to 4.17. "0xa WRITE (/a 1)" stands for
/// the request and a successful reply.
std::string trace_log(const Lines& records) {
  const auto with_time = [](std::string record) {
    return record.insert(record.find(' ', record.find("0x")), " 20261227 10:00:00") + '\n';
  };
  std::string text;
  for (const std::string& record : records) {
    if (record.starts_with("0x")) {
      text += with_time("IN " + record);
      text += with_time("OUT " + record.substr(0, record.find('(')) +
                        (record.ends_with("START ( )") ? "(1 )" : "(OK )"));
    } else {
      text += record.starts_with("IN ") || record.starts_with("OUT") ? with_time(record)
                                                                     : record + '\n';
    }
  }
  return text;
}

/// Starts the daemon with dom0's ring 0xa, the socket 0xb, and the ring 0xc of dom5.
Lines trace_records(const Lines& records) {
  const std::string start = trace_log(
      {"", "***", "CREATE connection 0xa", "Checking store ...", "Checking store complete.",
       "CREATE connection 0xb", "IN 0xb INTRODUCE (5 1044476 1 )", "CREATE connection 0xc",
       "wrl: dom    0      0  msec      10000 credit", "OUT 0xb INTRODUCE (OK )"});
  const Ingested log({start + trace_log(records)});
  const Lines all = log.records();
  EXPECT_EQ(all.front(), "introduced 5");
  EXPECT_FALSE(log.report->source.is_partial);
  return {all.begin() + 1, all.end()};
}

TEST(TraceLogTest, IdentifiesConnectionsAndReusedAddresses) {
  EXPECT_EQ(trace_records({"0xa WRITE (a 1)", "0xb WRITE (/b two\nlines (2))", "0xc WRITE (c )",
                           "DESTROY connection 0xc", "orphaned node /local/domain/5/c deleted",
                           "CREATE connection 0xc", "0xc RM (/b )"}),
            (Lines{"dom0: /local/domain/0/a=1", "socket-2: /b=two\nlines (2)",
                   "dom5: /local/domain/5/c=", "released 5",
                   "clean up after dom5 (released): -/local/domain/5/c", "socket-4: -/b"}));
}

TEST(TraceLogTest, MatchesErrorsToPipelinedRequests) {
  EXPECT_EQ(
      trace_records({"IN 0xc WRITE (a 1)", "IN 0xc READ (/vm )", "IN 0xc WRITE (b 1)",
                     "IN 0xc DIRECTORY (d )", "OUT 0xc WATCH_EVENT (a t )", "OUT 0xc WRITE (OK )",
                     "OUT 0xc ERROR (EACCES )", "OUT 0xc ERROR (ENOSPC )", "OUT 0xc ERROR (E2BIG )",
                     "IN 0xb INTRODUCE (6 1 1 )", "OUT 0xb ERROR (EINVAL )"}),
      (Lines{"dom5: /local/domain/5/a=1",
             "dom5: refused WRITE /local/domain/5/b ENOSPC quota=unknown",
             "dom5: refused READ /vm EACCES", "socket-2: refused INTRODUCE EINVAL"}));
}

TEST(TraceLogTest, AppliesOnlyCommittedTransactions) {
  EXPECT_EQ(trace_records(
                {"0xb TRANSACTION_START ( )", "0xb WRITE (/a 1)", "0xa WRITE (/b 1)",
                 "0xb WRITE (/c 1)", "0xb TRANSACTION_END (T )", "0xc TRANSACTION_START ( )",
                 "0xc WRITE (aborted 1)", "0xc TRANSACTION_END (F )", "0xb TRANSACTION_START ( )",
                 "0xb WRITE (/conflict 1)", "IN 0xb TRANSACTION_END (T )",
                 "OUT 0xb ERROR (EAGAIN )", "0xb TRANSACTION_START ( )", "0xb WRITE (/open 1)"}),
            (Lines{"dom0: /b=1", "socket-2: /a=1 /c=1"}));
}

TEST(TraceLogTest, RecordsFailedTransactionsWithTheirReplies) {
  const Ingested log({trace_log({"CREATE connection 0xa",
                                 "CREATE connection 0xb",
                                 "0xb TRANSACTION_START ( )",
                                 "IN 0xb DIRECTORY (/d )",
                                 "OUT 0xb DIRECTORY (a b )",
                                 "IN 0xb READ (/x )",
                                 "OUT 0xb ERROR (ENOENT )",
                                 "0xb WRITE (/x 1)",
                                 "IN 0xb TRANSACTION_END (T )",
                                 "OUT 0xb ERROR (EAGAIN )",
                                 "0xb TRANSACTION_START ( )",
                                 "0xb DIRECTORY (/d )",
                                 "0xb TRANSACTION_END (T )",
                                 "0xb TRANSACTION_START ( )",
                                 "0xb WATCH (/w t )",
                                 "0xb RM (/y )",
                                 "0xb TRANSACTION_END (F )",
                                 "0xb TRANSACTION_START ( )",
                                 "0xb RM (/z )",
                                 "DESTROY connection 0xb"})});
  EXPECT_EQ(log.history.attempts,
            (Lines{"socket-2: conflict; directory /d = a,b; read /x ENOENT; write /x = 1",
                   "socket-2: unchanged, attempt 2; directory /d = OK", "socket-2: aborted; rm /y",
                   "socket-2: disconnected; rm /z"}));
  EXPECT_EQ(log.history.watches, (Lines{"socket-2: watch /w 1", "close"}));
  EXPECT_EQ(log.records(), Lines{});
}

// Linux does this at every boot: one thread advertises features while another checks for a shutdown
// request.
TEST(TraceLogTest, KeepsWritesOfOtherThreadsDuringFailedTransaction) {
  EXPECT_EQ(
      trace_records(
          {"0xc TRANSACTION_START ( )", "0xc WRITE (/feature 1)", "IN 0xc READ (control/shutdown )",
           "OUT 0xc READ ()", "0xc TRANSACTION_END (F )", "0xc TRANSACTION_START ( )",
           "0xc WRITE (/ring-ref 8)", "0xc WRITE (/state 4)", "IN 0xc TRANSACTION_END (T )",
           "OUT 0xc ERROR (EAGAIN )", "0xc TRANSACTION_START ( )", "0xc WRITE (/ring-ref 8)",
           "0xc TRANSACTION_END (T )"}),
      (Lines{"dom5: /feature=1", "dom5: /state=4", "dom5: /ring-ref=8"}));
}

TEST(TraceLogTest, DistinguishesReopenLiveUpdateAndRestart) {
  EXPECT_EQ(
      trace_records({"0xb WRITE (/a 1)", "", "***", "CREATE connection 0xd",
                     "0xd CONTROL (live-update -s )", "", "***", "CREATE connection 0xe",
                     "Checking store ...", "0xe WRITE (/b 1)", "", "***", "Checking store ...",
                     "Checking store complete.", "CREATE connection 0xf", "0xf WRITE (/c 1)"}),
      (Lines{"socket-2: /a=1", "socket-5: /b=1", "reset", "dom0: /c=1"}));
}

TEST(TraceLogTest, ReadsTheFormatsOfLaterReleases) {
  const Ingested xen418(
      {"obj: CREATE connection 0xb\n"
       "io: IN 0xb 20261227 10:00:00 WRITE (a 1)\n"
       "io: OUT 0xb 20261227 10:00:01 WRITE (OK )\n"});
  EXPECT_EQ(xen418.records(), Lines{"socket-1: /local/domain/0/a=1"});
  EXPECT_EQ(xen418.history.times.back(), utc("2026-12-27T10:00:01Z"));
  const Ingested xen419(
      {"io: IN 0xc (d5) 20261227 10:00:00 WRITE (a 1)\n"
       "io: IN 0xc (d5) 20261227 10:00:00 WRITE (b 1)\n"
       "io: OUT(START) 0xc (d5) 20261227 10:00:00 WRITE (OK )\n"
       "io: OUT(END) 0xc (d5) 20261227 10:00:00 WRITE (OK )\n"
       "io: OUT 0xc (d5) 20261227 10:00:00 ERROR (EACCES )\n"
       "obj: DESTROY connection 0xc\n"});
  EXPECT_EQ(xen419.records(),
            (Lines{"dom5: /local/domain/5/a=1", "dom5: refused WRITE /local/domain/5/b EACCES",
                   "released 5"}));
  EXPECT_EQ(xen418.warnings.count() + xen419.warnings.count(), 0U);
}

TEST(TraceLogTest, InfersDomainsOfConnectionsThatPredateTheLog) {
  const Ingested log({trace_log({"OUT 0xd WRITE (OK )", "0xb WRITE (/local/domain/0/backend/vif 1)",
                                 "OUT 0xa WATCH_EVENT (backend/vif FFFFFFFF82BB0A40 )",
                                 "0xa WRITE (a 1)", "IN 0xc READ (device/vif/0/backend )",
                                 "OUT 0xc READ (/local/domain/0/backend/vif/5/0)",
                                 "0xc WRITE (c 1)", "0xd WRITE (data/unknown 1)"})});
  EXPECT_EQ(log.records(), (Lines{"socket-2: /local/domain/0/backend/vif=1",
                                  "dom0: /local/domain/0/a=1", "dom5: /local/domain/5/c=1"}));
  EXPECT_THAT(log.warnings.messages(), testing::ElementsAre(testing::StartsWith("1:11: skipped")));
}

TEST(TraceLogTest, LostRequestGivesGap) {
  EXPECT_EQ(trace_records({"0xb WRITE (/a 1)", "OUT 0xb WRITE (OK )", "0xb WRITE (/b 1)",
                           "IN 0xb WRITE (/c", "0xb WRITE (/d 1)"}),
            (Lines{"socket-2: /a=1", "gap", "socket-2: /b=1", "gap", "socket-2: /d=1"}));
}

TEST(TraceLogTest, FilteredLogKeepsChangesToBackends) {
  const Ingested log({trace_log({"IN 0xb WRITE (backend/vif/2/0/hotplug-error x)"})});
  EXPECT_EQ(log.values(), Lines{"/local/domain/0/backend/vif/2/0/hotplug-error=x"});
  EXPECT_TRUE(log.has(store::Caveat::kFiltered));
  EXPECT_TRUE(log.has(store::Caveat::kAssumedDom0));
}

TEST(TraceLogTest, ReportsRefusalOfUnknownDomainButNotTrailingProse) {
  const Ingested log(
      {trace_log({"IN 0xb WRITE (control/x 1)", "OUT 0xb ERROR (EACCES )", "", "Any ideas?"})});
  EXPECT_THAT(log.warnings.messages(),
              testing::ElementsAre(testing::HasSubstr("relative paths"),
                                   testing::EndsWith("WRITE control/x EACCES")));
}

}  // namespace
}  // namespace vxs::test
