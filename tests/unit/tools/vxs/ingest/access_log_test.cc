#include "tests/unit/tools/vxs/ingest/ingested.hh"

namespace vxs::test {
namespace {

/// Gives each record a timestamp, except for those that start with '!'.
std::string access_log(const Lines& records,
                       const std::string& prefix = "[20261227T10:00:00.250Z]  ") {
  std::string text;
  for (const std::string& record : records) {
    text += (record.starts_with('!') ? record.substr(1) : prefix + record) + '\n';
  }
  return text;
}

/// Starts the daemon and dom5, which may write only below data.
Lines with_guest(const Lines& records) {
  Lines all{"A1 newconn",
            "A1.1 mkdir /local/domain/5 ",
            "A1.1 setperms /local/domain/5 n0 r5 ",
            "A1.1 write /local/domain/5/data ",
            "A1.1 setperms /local/domain/5/data n5 ",
            "A1.1 commit",
            "D5 newconn"};
  all.insert(all.end(), records.begin(), records.end());
  return all;
}

Lines guest_records(const Lines& records) {
  const Lines all = Ingested({access_log(with_guest(records))}).records();
  return {all.begin() + 2, all.end()};
}

const std::string kSyslog = "Dec 27 10:00:00 xcp oxenstored:  ";

TEST(AccessLogTest, ResolvesAuthorsPathsAndEscapes) {
  const Ingested log({access_log({"A1 newconn", "A2 newconn", R"(A1 write /a x\"\n\\ \001\233)",
                                  "A2 write b 1", "D0 write c 2", "D7 write d 3", "A1 rm /a ",
                                  "A1 rm /missing ", "D7 w event d token "})});
  EXPECT_EQ(log.records(),
            (Lines{"socket-1: /a=x\"\n\\ \x01\xE9", "socket-2: /local/domain/0/b=1",
                   "dom0: /local/domain/0/c=2", "dom7: /local/domain/7/d=3", "socket-1: -/a"}));
  EXPECT_EQ(log.history.times.at(1), utc("2026-12-27T10:00:00.250Z"));
  EXPECT_EQ(log.history.boot_id, "ingested-access-log-1");
  EXPECT_EQ(log.perms("/local"), "n0");
  EXPECT_EQ(log.warnings.count(), 0U);
}

TEST(AccessLogTest, ReadsTheClientNamesOfXapi) {
  const auto records = [](const std::string& socket, const std::string& ring) {
    return Lines{socket + " newconn",
                 socket + ".3 write /a 1",
                 socket + ".3 conflict",
                 "r(3):" + socket + ".4 write /a 1",
                 "r(3):" + socket + ".4 commit",
                 ring + "0 write c 2",
                 ring + "7 write d 3"};
  };
  for (const std::string& prefix : {std::string("[20261227T10:00:00.250Z]  "), kSyslog}) {
    const Ingested log({access_log(records("DOM0 (ANON CONN #1)", "DOM"), prefix)});
    EXPECT_EQ(log.values(), (Lines{"/a=1", "/local/domain/0/c=2", "/local/domain/7/d=3"}));
    EXPECT_EQ(log.records(), Ingested({access_log(records("A1", "D"), prefix)}).records());
    const Ingested damaged({access_log(
        {"DOM7 write d 3", "DOM0 (ANON CONN #1 write /a 1", "DOM7 write d 4"}, prefix)});
    EXPECT_EQ(damaged.values(), Lines{"/local/domain/7/d=4"});
    EXPECT_NE(damaged.warnings.count(), 0U);
  }
}

TEST(AccessLogTest, AppliesOnlyCommittedTransactions) {
  const Ingested log(
      {access_log({"A1 newconn", "A1.1 write /a 1", "A1.2 write /aborted 1", "D0 write /b 1",
                   "A1.1 write /c 1", "A1.1 coalesce write /", "A1.3 write /d old", "A1.3 conflict",
                   "r(3):A1.4 write /d replayed", "r(3):A1.4 commit", "A1.5 write /e 1",
                   "A1.5 conflict", "r(5):A1.6 write /e 1", "A1.5 error EAGAIN ", "A1 endconn"})});
  EXPECT_EQ(log.records(), (Lines{"dom0: /b=1", "socket-1: /a=1 /c=1", "socket-1: /d=replayed"}));
}

TEST(AccessLogTest, InfersCommitsIfSyslogDropsDebugLines) {
  const Ingested log(
      {access_log({"A9.1 write /a 1", "D0 write /b 1", "A9.1 write /c 1", "D0 write /after 1",
                   "A9.2 write /d old", "r(2):A9.3 write /d replayed", "A9.4 write /e 1",
                   "r(4):A9.5 write /e 1", "A9.4 error EAGAIN", "A9.6 write /f 1",
                   "A9.6 error EAGAIN", "A9.7 write /last 1"},
                  kSyslog)});
  EXPECT_EQ(log.records(), (Lines{"dom0: /b=1", "socket-9: /a=1 /c=1", "dom0: /after=1",
                                  "socket-9: /d=replayed", "socket-9: /last=1"}));
}

TEST(AccessLogTest, ReportsRefusalsAndDoesNotApplyThem) {
  EXPECT_EQ(guest_records({"D5 write name x", "D0 write /other 1", "D5 error EACCES ",
                           "D5 write data/a 1", "D5 error EQUOTA ", "D5 watch data t ",
                           "D5 error EQUOTA ", "D5 write data/big x..", "D5 error E2BIG "}),
            (Lines{"dom5: refused WRITE /local/domain/5/name EACCES", "dom0: /other=1",
                   "dom5: refused WRITE /local/domain/5/data/a EQUOTA quota=nodes",
                   "dom5: refused WATCH /local/domain/5/data EQUOTA quota=watches",
                   "dom5: refused WRITE /local/domain/5/data/big E2BIG quota=node-size"}));
}

TEST(AccessLogTest, ErrorOfUnloggedRequestDoesNotCancelPrecedingWrite) {
  EXPECT_EQ(guest_records({"D5 write data/a 1", "D5 error EACCES ", "D5 write data/a 2",
                           "D5 error EQUOTA ", "A1 write /b 1", "A1 error EINVAL "}),
            (Lines{"dom5: /local/domain/5/data/a=1", "dom5: refused READ EACCES",
                   "dom5: /local/domain/5/data/a=2",
                   "dom5: refused TRANSACTION_START EQUOTA quota=transactions", "socket-1: /b=1",
                   "socket-1: refused unknown EINVAL"}));
}

TEST(AccessLogTest, RecordsEveryRefusal) {
  EXPECT_EQ(guest_records(Lines(100, "D5 error EACCES ")), Lines(100, "dom5: refused READ EACCES"));
}

TEST(AccessLogTest, RejectedPathIsNoDamage) {
  EXPECT_EQ(
      guest_records({"A1 write /eth0.100 x", "A1 w event /a t ", "A1 error EINVAL ",
                     "A1 watch /b t ", "A1 w event /a t ", "A1 error EEXIST "}),
      (Lines{"socket-1: refused WRITE /eth0.100 EINVAL", "socket-1: refused WATCH /b EEXIST"}));
}

/// Precedes `records` with the lines of an unfiltered log.
std::string complete_log(const Lines& records) {
  return access_log(with_guest({"A2 newconn", "D5 write data 1"})) + access_log(records);
}

TEST(AccessLogTest, GuestThatDelaysItsErrorsChangesOnlyWhatItMay) {
  const Ingested log({complete_log(
      {"A2 write /local/domain/6/name b", "A2 setperms /local/domain/6/name n0 r5 ",
       "A2 write /shared 0", "A2 setperms /shared n0 w5 ", "A2 mkdir /local/domain/7 ",
       "A2 settarget 7 5 ", "D5 settarget 5 6 ", "D5 write /local/domain/6/name x",
       "D5 write name x", "D5 rm /local ", "D5 setperms /shared n5 ", "D5 setperms data n6 ",
       "D5.1 write /hotplug-error x", "D5 write /shared 1", "D7 write /local/domain/5/data 2"})});
  EXPECT_EQ(log.values(), (Lines{"/local/domain/5/data=2", "/local/domain/6/name=b", "/shared=1"}));
  EXPECT_EQ(log.perms("/shared"), "n0,w5#1");
  EXPECT_EQ(log.perms("/local/domain/5/data"), "n5#1");
  const Ingested excerpt({access_log({"D5 write /local/domain/6/name x", "D5 write data 1"})});
  EXPECT_EQ(excerpt.values(), Lines{"/local/domain/5/data=1"});
  EXPECT_THAT(excerpt.warnings.messages(),
              testing::ElementsAre(testing::HasSubstr("shows no permission")));
}

TEST(AccessLogTest, GuestCannotCastDoubtOnTheLog) {
  Lines records{"D5 error bogus ",
                "D5 error ",
                "D5.-1 invalid rate-limiting",
                "D5 debug Live update begin",
                "=======> debug Live update begin",
                "![20261227T10:00:00.250Z|error|process] D5 rate-limiting",
                "D5 write data/lo..",
                "D5 watch data/lo..",
                "D5 watch a!b t "};
  for (int i = 0; i < 9000; ++i)
    records.push_back("D5 watch data " + std::to_string(i) + std::string(4000, 't') + ' ');
  const Ingested log({complete_log(records)});
  EXPECT_EQ(log.history.boot_id, "ingested-access-log-1");
  EXPECT_EQ(log.report->counts.gaps, 0U);
  EXPECT_THAT(log.history.watches, testing::Not(testing::Contains("lost")));
  EXPECT_THAT(log.warnings.messages().at(0), testing::HasSubstr("truncated"));
}

TEST(AccessLogTest, GuestCannotFillTheTree) {
  Lines records;
  for (int i = 0; i < 5000; ++i)
    records.push_back("D5 write data/" + std::to_string(i) + ' ' + std::string(4000, 'x'));
  records.emplace_back("A2 write /last 1");
  const Ingested log({complete_log(records)});
  EXPECT_LT(log.report->nodes, 4500U);
  EXPECT_EQ(log.records().back(), "socket-2: /last=1");
  EXPECT_EQ(log.history.boot_id, "ingested-access-log-1");
}

TEST(AccessLogTest, OnlyEagainMakesAConflictAFailure) {
  const Ingested log(
      {complete_log({"A2.1 write /a 1", "A2.1 write /b 1", "A2.1 conflict", "r(1):A2.2 write /a 1",
                     "A2.1 error EAGAIN ", "A2.3 write /a 2", "A2.3 conflict", "A2.3 error EAGAIN ",
                     "A2.5 write /a 3", "A2.5 conflict", "r(5):A2.6 write /a 3", "r(5):A2.6 commit",
                     "A2.7 write /open 1", "A2 endconn"})});
  EXPECT_EQ(log.history.attempts, (Lines{"socket-2: conflict; write /a = 1; write /b = 1",
                                         "socket-2: conflict, attempt 2; write /a = 2"}));
  EXPECT_EQ(log.records().back(), "socket-2: /a=3");
  EXPECT_EQ(log.report->counts.replays, 1U);
}

TEST(AccessLogTest, VerboseLogShowsReadsAbortsAndTheConflictingRequest) {
  const Ingested log({complete_log(
      {"A2.1 t start", "A2.1 read /a ", "A2.1 read /b ", "A2.1 error ENOENT ", "A2.1 write /c 1",
       "A2.1 t end", "A2.1 conflict", "A2.2 t start", "r(1):A2.2 t start", "r(1):A2.2 read /a ",
       "A2.2 t end", "A2.1 error EAGAIN ", "A2.3 t start", "A2.3 rm /d ", "A2.3 t end",
       "A2.4 t start", "A2.4 write /e 1", "A2.4 t end", "A2.4 commit"})});
  EXPECT_EQ(log.history.attempts,
            (Lines{"socket-2: conflict at /a; read /a; read /b ENOENT; write /c = 1",
                   "socket-2: aborted; rm /d"}));
  EXPECT_EQ(log.records().back(), "socket-2: /e=1");
}

TEST(AccessLogTest, FollowsWatchesUntilLinesAreLost) {
  const Ingested log(
      {complete_log({"A2 watch /a t ", "A2 watch /a u 1 ", "D5 watch data t ", "D5 watch more t ",
                     "D5 error EQUOTA ", "A2 unwatch /a u ", "A2 unwatch /absent t ", "A2 endconn",
                     "D5 reset watches", "A9 newconn", "A9 watch @releaseDomain t "})});
  EXPECT_EQ(log.history.watches, (Lines{"socket-2: watch /a 1", "socket-2: watch /a 2",
                                        "dom5: watch /local/domain/5/data 3", "unwatch 2", "close",
                                        "close", "lost", "socket-9: watch @releaseDomain 4"}));
}

TEST(AccessLogTest, ReleaseRemovesOwnedNodesAndHappensOnce) {
  EXPECT_EQ(guest_records({"A1 introduce 5 1044476 1 ", "A1 introduce 6 1 1 ", "A1 error EINVAL ",
                           "D5 endconn", "A1 release 5 "}),
            (Lines{"socket-1: refused INTRODUCE EINVAL", "released 5",
                   "clean up after dom5 (released): -/local/domain/5/data"}));
}

TEST(AccessLogTest, DomainsThatPredateTheLogAreInTheSnapshot) {
  const Ingested log(
      {access_log({"A70 newconn", "D3 write data/a 1", "A70 rm /local/domain/9 ",
                   "A70 mkdir /local/domain/9 ", "D9 write data/a 1", "D4 endconn"})});
  EXPECT_EQ(log.history.lines.front(), "snapshot 3 4");
  EXPECT_EQ(log.records(), (Lines{"dom3: /local/domain/3/data/a=1", "socket-70: /local/domain/9=",
                                  "dom9: /local/domain/9/data/a=1", "released 4"}));
  EXPECT_EQ(log.perms("/local/domain/3/data/a"), "?");
  EXPECT_EQ(log.history.boot_id, "ingested-access-log-partial-1.filtered");
}

TEST(AccessLogTest, RestartResetsTheTreeButLiveUpdateDoesNot) {
  const Ingested log({access_log({"D0 write control/feature-reboot 1", "A1 newconn",
                                  "A1 write /a 1", "             debug     Live update begin",
                                  "A1 newconn", "A1 write /b 1", "A1 newconn", "A1 write /c 1"})});
  EXPECT_EQ(log.records(), (Lines{"dom0: /local/domain/0/control/feature-reboot=1",
                                  "socket-1: /a=1", "socket-1: /b=1", "reset", "socket-1: /c=1"}));
  EXPECT_EQ(log.values(), Lines{"/c=1"});
}

TEST(AccessLogTest, DamageGivesWarningsAndGaps) {
  const Ingested log(
      {access_log({"!Here is my log:", "A7 newconn", "A7 write /a 1", "![20261227T10:0", "!\x01",
                   "A7 write /b 1", "A9 newconn", "A9 write /c 1", "A9 write /very/lo..",
                   "D5 write data/very/lo..", "D5 write a!b 1", "A9 write /d cut.."}) +
       "[20261227T10:00:01.000Z]  A9 rm /"});
  EXPECT_EQ(log.records(), (Lines{"socket-7: /a=1", "gap", "socket-7: /b=1", "gap",
                                  "socket-9: /c=1", "gap", "socket-9: /d=cut.."}));
  EXPECT_EQ(log.warnings.messages(),
            (Lines{"1:4: skipped 2 unrecognised lines; changes may be missing",
                   "1:7: the log skips from connection A7 to A9; changes may be missing",
                   "1:9: oxenstored truncated the path; changes may be missing",
                   "1:10: skipped a guest's request whose path oxenstored truncated",
                   "1:13: skipped the last line, which may be truncated"}));
  EXPECT_EQ(log.history.times.back(), utc("2026-12-27T10:00:01Z"));
}

TEST(AccessLogTest, CapsWarnings) {
  const Ingested log({access_log(Lines(500, "A7 write /a!b 1"))});
  EXPECT_EQ(log.warnings.count(), 500U);
  EXPECT_EQ(log.warnings.messages().size(), ingest::Warnings::kMaxMessages);
  EXPECT_EQ(log.records(), Lines{"gap"});
}

TEST(AccessLogTest, ReadsQuotedAndWrappedMail) {
  const Ingested log(
      {"> # tail xenstored-access.log\r\n"
       "> [20261227T10:00:00.250Z]  A7           write\r\n"
       "> /local/domain/0/backend/vif/2/0/hotplug-error Could not find bridge\r\n"
       "> device xenbr9\r\n"
       "> [20261227T10:00:00.251Z]  A7           write     /a 1\r\n"
       "\r\nAny ideas?\r\n"});
  EXPECT_EQ(log.values(), (Lines{"/a=1",
                                 "/local/domain/0/backend/vif/2/0/hotplug-error=Could not find "
                                 "bridge device xenbr9"}));
  EXPECT_EQ(log.warnings.count(), 0U);
}

TEST(AccessLogTest, ReadsSyslogPrefixes) {
  const ingest::IngestOptions an_hour_east{
      .now_us = utc("2027-01-05T00:00:00Z"),
      .local_to_utc = [](std::int64_t seconds) { return seconds - 3600; }};
  const Ingested log({"-- Journal begins at Thu 2026-12-31 --\n"
                      "Dec 31 23:59:59 h xenstored: A7 write /a 1\n"
                      "Dec 31 23:59:59 h xenopsd: A7 write /foreign 1\n"
                      "Jan  1 00:00:01.5 h oxenstored[812]: [process] another message\n"
                      "old.log:Jan  1 00:00:01.5 h oxenstored[812]:  A7 write /b 1\n"
                      "2027-01-01T00:00:02.25-0230 h oxenstored[812]:  A7 write /c 1\n"},
                     an_hour_east);
  EXPECT_EQ(log.values(), (Lines{"/a=1", "/b=1", "/c=1"}));
  EXPECT_EQ(log.history.times.at(1), utc("2026-12-31T22:59:59Z"));
  EXPECT_EQ(log.history.times.at(2), utc("2026-12-31T23:00:01.5Z"));
  EXPECT_EQ(log.history.times.at(3), utc("2027-01-01T02:30:02.25Z"));
  EXPECT_EQ(log.warnings.count(), 0U);
}

TEST(AccessLogTest, SortsRotatedFilesAndContinuesTransactions) {
  const Ingested log({access_log({"A7.1 write /b 1", "A7.1 commit"}, "[20261227T11:00:00.000Z] "),
                      "", access_log({"A7.1 write /a 1"})});
  EXPECT_EQ(log.records(), Lines{"socket-7: /a=1 /b=1"});
  EXPECT_EQ(log.history.times.at(1), utc("2026-12-27T11:00:00Z"));
  EXPECT_EQ(log.warnings.messages(),
            Lines{"2: skipped this file, which has no recognisable lines"});
}

TEST(AccessLogTest, BoundsTransactionsThatNeverEnd) {
  Lines records{"A7 newconn"};
  for (int id = 1; id <= 10'000; ++id) {
    records.push_back("D5." + std::to_string(id) + " write data/a " + std::string(4000, 'x'));
  }
  records.insert(records.end(), {"A7.1 write /a 1", "D5.1 commit", "A7.1 commit"});
  const Ingested log({access_log(records)});
  EXPECT_EQ(log.records(), Lines{"socket-7: /a=1"});
  EXPECT_THAT(log.warnings.messages(),
              testing::ElementsAre(testing::HasSubstr("discarded the oldest open transactions")));
}

TEST(AccessLogTest, IsUnfilteredOnlyWithEveryKindOfLine) {
  const Lines all{"A7 newconn", "A8 newconn", "A8.1 write /a 1", "A8.1 commit", "D0 write /b 1"};
  EXPECT_EQ(Ingested({access_log(all)}).history.boot_id, "ingested-access-log-partial-1");
  EXPECT_TRUE(Ingested({"# grep -v vif log\n" + access_log(all)}).has(store::Caveat::kFiltered));
  for (const std::string& removed : all) {
    Lines rest = all;
    std::erase(rest, removed);
    EXPECT_TRUE(Ingested({access_log(rest)}).has(store::Caveat::kFiltered)) << removed;
  }
}

TEST(AccessLogTest, KeepsTransactionsWhoseCommitsWereFilteredOut) {
  const Ingested log({access_log({"D8 newconn", "A20.1 write /a 1", "D8.1 write aborted 1",
                                  "D8.2 write b 1", "D8.2 commit"})});
  EXPECT_EQ(log.values(), (Lines{"/a=1", "/local/domain/8/b=1"}));
  EXPECT_TRUE(log.has(store::Caveat::kAssumedCommits));
}

TEST(AccessLogTest, KeepsScriptErrorWhoseCommitWasCutOff) {
  const Ingested log({access_log({"A7.1 commit", "A7.2 write /hotplug-error x"})});
  EXPECT_EQ(log.values(), Lines{"/hotplug-error=x"});
  EXPECT_THAT(log.warnings.messages(), testing::Contains(testing::HasSubstr("assumed")));
}

}  // namespace
}  // namespace vxs::test
