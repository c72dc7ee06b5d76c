// Tests the journal's description of transactions: steps, outcomes, retries, causes and overwrites.
#include <sstream>

#include "daemon/client/lists.hh"
#include "daemon/server/server_status.hh"
#include "tests/support/daemon/deferred_journal_fixture.hh"
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using store::AttemptOutcome;
using store::TransactionDetails;

class TransactionRecords : public QuotaTest {
 protected:
  /// A copy of a transaction's record. The lists of `details` are replaced by text.
  struct Recorded {
    Seq seq = 0;
    Seq base_seq = 0;
    std::size_t change_count = 0;
    TransactionDetails details{};
    std::optional<AttemptOutcome> outcome{};
    Seq cause = 0;
    Texts steps{};
    Texts overwrites{};  ///< "N PATH" for the Nth record after the start
  };

  TransactionRecords() : QuotaTest(FakeJournal::Mode::kImmediate, options()) {
    journal.on_append = [this](const store::Record& record) {
      if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
        if (commit->tx_id != 0) copy(*commit);
      } else if (const auto* attempt = std::get_if<store::AttemptRecord>(&record)) {
        copy(*attempt);
        last.outcome = attempt->outcome;
        last.cause = attempt->blocking_seq;
      }
    };
  }
  static daemon::ServerOptions options() {
    daemon::ServerOptions options;
    options.journal_budget_bytes = 1'000'000;
    return options;
  }
  void copy(const auto& record) {
    last = {record.seq, record.base_seq, record.changes.size(), record.details};
    for (const store::TransactionStep& step : std::exchange(last.details.steps, {})) {
      std::string result(step.error ? protocol::error_name(*step.error) : step.data);
      std::ranges::replace(result, '\0', ',');
      if (step.omitted_bytes != 0) result += fmt::format("({} bytes)", step.omitted_bytes);
      last.steps.push_back(
          fmt::format("{} {} {}", protocol::message_name(step.request), step.path, result));
    }
    for (const store::Overwrite& overwrite : std::exchange(last.details.overwrites, {}))
      last.overwrites.push_back(
          fmt::format("{} {}", overwrite.seq - record.base_seq, overwrite.path));
  }

  /// Sends requests such as "write /a 1; rm /b". "begin" and "commit" enclose a transaction.
  void run(daemon::Connection& client, const std::string& script, TxId id = 0) {
    const std::map<std::string, std::uint32_t> types{
        {"read", wire::kRead},     {"ls", wire::kDirectory}, {"perms", wire::kGetPerms},
        {"write", wire::kWrite},   {"mkdir", wire::kMkdir},  {"rm", wire::kRm},
        {"chmod", wire::kSetPerms}};
    std::istringstream requests(script);
    for (std::string request; std::getline(requests, request, ';');) {
      std::string verb, path, value;
      std::istringstream(request) >> verb >> path >> value;
      if (verb == "begin") {
        id = start(client);
      } else if (verb == "commit") {
        EXPECT_EQ(end(client, std::exchange(id, 0)), "OK");
      } else {
        if (verb == "chmod") value += '\0';
        (void)call(client, types.at(verb), zstrings({path}) + value, id);
      }
    }
  }
  TxId open(daemon::Connection& client, const std::string& script) {
    const TxId id = start(client);
    run(client, script, id);
    return id;
  }
  void reset_tree() { run(dom0, "rm /d; mkdir /d; chmod /d b0; write /d/a 0; write /d/s/x 0"); }
  void rebase() {
    clock.now_us += 6'000'000;
    while (server.rebase_old_transactions()) continue;
  }
  Seq conflict() {
    const TxId id = open(dom0, "read /n; write /n x");
    run(other, fmt::format("write /n {}", head.seq()));
    EXPECT_EQ(end(dom0, id), "EAGAIN");
    return last.seq;
  }

  daemon::Connection& other = connect();
  Recorded last;
};

TEST_F(TransactionRecords, CommitHasItsStepsAndItsStartDespiteARebase) {
  reset_tree();
  const transactions::BranchStart started{clock.now_us, head.seq()};
  const TxId id = open(dom0, "read /d/a; write /d/a 1; read /d/b; ls /d; chmod /d/a r0");
  (void)call(dom0, wire::kDirectoryPart, zstrings({"/d", "0"}), id);
  run(other, "write /other 1");
  rebase();
  ASSERT_EQ(end(dom0, id), "OK");
  EXPECT_EQ(last.steps,
            (Texts{"READ /d/a 0", "WRITE /d/a 1", "READ /d/b ENOENT", "DIRECTORY /d a,s,",
                   "SET_PERMS /d/a r0,", "DIRECTORY_PART /d a,s,"}));
  EXPECT_EQ(last.details.started_us, started.wall_us);
  EXPECT_EQ(last.base_seq, started.seq);
  EXPECT_EQ(last.details.rebased_to, started.seq + 1);
  EXPECT_EQ(server.counters().merges, 1U);
}

TEST_F(TransactionRecords, DoomedTransactionHasItsLaterWrites) {
  for (const bool has_late_write : {false, true}) {
    for (const bool is_rebased_again : {false, true}) {
      reset_tree();
      const TxId id = open(dom0, "read /d/a; write /d/early 1");
      run(other, "write /d/a 1");
      const Seq cause = head.seq();
      rebase();
      if (has_late_write) run(dom0, "write /d/late 1", id);
      run(other, "write /d/s/x 1");
      if (is_rebased_again) rebase();
      ASSERT_EQ(end(dom0, id), "EAGAIN");
      EXPECT_EQ(last.change_count, has_late_write ? 2U : 1U);
      EXPECT_EQ(last.cause, cause);
    }
  }
}

TEST_F(TransactionRecords, LongValueIsOmittedAndNeverTruncated) {
  run(dom0, fmt::format("begin; write /a {:x<257}; read /a; commit", ""));
  EXPECT_EQ(last.steps, (Texts{"WRITE /a (257 bytes)", "READ /a (257 bytes)"}));
}

TEST_F(TransactionRecords, StepsAreLimitedInNumberAndSize) {
  for (const std::string& path : {std::string("a"), std::string(1500, 'a')}) {
    const TxId id = open(guest, fmt::format("write {} {:x<256}", path, ""));
    for (int i = 0; i < 200; ++i) (void)read(guest, path, id);
    ASSERT_EQ(end(guest, id), "OK");
    EXPECT_EQ(last.steps.size(), path == "a" ? TransactionDetails::kMaxSteps : 6);
    EXPECT_EQ(last.details.step_count, 201U);
    EXPECT_LT(journal.frame_sizes.back(), path == "a" ? 6'500U : 13'000U);
  }
}

TEST_F(TransactionRecords, TransactionWithoutChangesHasNoRecord) {
  const Seq before = journal.last_seq();
  for (const char* commit : {"T", "F"}) {
    EXPECT_EQ(end(dom0, open(dom0, "read /; mkdir /local"), commit), "OK");
    EXPECT_EQ(end(guest, open(guest, "read a"), commit), "OK");
  }
  EXPECT_EQ(journal.last_seq(), before);
}

TEST_F(TransactionRecords, AbortAndRefusalCompleteTheirRequest) {
  EXPECT_EQ(end(dom0, open(dom0, "write /a 1"), "F"), "OK");
  EXPECT_EQ(last.outcome, AttemptOutcome::kAborted);
  EXPECT_EQ(last.change_count, 1U);
  EXPECT_EQ(journal.requests.back().ordinal, dom0.ordinal);

  const TxId id = open(guest, "write a/b 1");
  set_quota(5, "nodes", 2);
  EXPECT_EQ(end(guest, id), "ENOSPC");
  EXPECT_EQ(last.outcome, AttemptOutcome::kRefused);
  EXPECT_EQ(last.change_count, 2U);
  EXPECT_EQ(journal.requests.at(last.seq - 1).ordinal, guest.ordinal);
}

TEST_F(TransactionRecords, DisconnectionIsRecordedButDaemonShutdownIsNot) {
  const auto expect_recorded = [&](daemon::Connection& client, const std::function<void()>& drop) {
    (void)open(client, "write a 1");
    drop();
    ASSERT_EQ(last.outcome, AttemptOutcome::kDisconnected);
    EXPECT_EQ(journal.requests.at(last.seq - 1), (store::RequestId{client.id(), 0}));
    last = {};
  };
  expect_recorded(other, [&] { server.session_closed(other); });
  expect_recorded(guest, [&] { server.reset_ring(guest); });
  expect_recorded(guest, [&] { (void)call(guest, wire::kResetWatches, zstrings({""})); });
  check_accounting();
  (void)open(dom0, "write /a 1");
  server.remove_connection(dom0);
  EXPECT_EQ(last.seq, 0U);
}

TEST_F(TransactionRecords, AbortDoesNotRevealWhetherAnUnreadableNodeExists) {
  run(dom0, "mkdir /drop; chmod /drop w0; write /drop/yes 1");
  for (const char* probe : {"rm /drop/yes", "rm /drop/no", "mkdir /drop/yes", "mkdir /drop/no"}) {
    const Seq before = journal.last_seq();
    EXPECT_EQ(end(guest, open(guest, probe), "F"), "OK");
    EXPECT_EQ(journal.last_seq(), before + 1) << probe;
  }
}

TEST_F(TransactionRecords, LowJournalSpaceDropsTheRecordsButDelaysNoReply) {
  run(guest, fmt::format("write a {:x<250}", ""));
  const TxId id = open(guest, "read a; write b 1");
  journal.journal_bytes = 750'000 - guest.branches.at(id)->log_bytes();
  EXPECT_EQ(end(guest, open(guest, "read a; write c 1"), "F"), "OK");
  EXPECT_EQ(last.seq, 0U);
  EXPECT_EQ(daemon::server_status(server).unrecorded_transactions, 1U);
  EXPECT_EQ(end(guest, id), "OK");
  EXPECT_EQ(last.steps, Texts{});
  EXPECT_EQ(last.details.step_count, 2U);

  EXPECT_EQ(end(dom0, open(dom0, "write /a 1"), "F"), "OK");
  EXPECT_EQ(last.steps, Texts{"WRITE /a 1"}) << "guests must not suppress the records of dom0";
  journal.append_errno = EIO;
  EXPECT_EQ(end(dom0, open(dom0, "write /a 1"), "F"), "OK");
}

TEST_F(TransactionRecords, AbortsCountTowardsTheGuestsShareOfTheJournal) {
  journal.journal_bytes = 700'000;
  const std::uint64_t before = journal.appended_bytes;
  for (int i = 0; i < 100 && guest.ready(); ++i)
    ASSERT_EQ(end(guest, open(guest, fmt::format("write a {:x<1900}", "")), "F"), "OK");
  EXPECT_LE(journal.appended_bytes - before, 50'000U);
}

TEST_F(TransactionRecords, RetriesFormAChainWithAnEnd) {
  const Seq first = conflict();
  const Seq second = conflict();
  EXPECT_EQ(last.details.retry, (store::RetryLink{first, first, 2}));
  run(dom0, "begin; write /unrelated 1; commit");
  EXPECT_EQ(last.details.retry.previous, 0U);
  run(dom0, "begin; read /n; commit");
  EXPECT_EQ(last.outcome, AttemptOutcome::kUnchanged);
  EXPECT_EQ(last.details.retry, (store::RetryLink{second, first, 3}));
  (void)conflict();
  EXPECT_EQ(last.details.retry.previous, 0U);
}

TEST_F(TransactionRecords, RetryMustStartSoonAfterTheConflictOnTheSameConnection) {
  const TxId earlier = start(dom0);
  const Seq failed = conflict();
  run(dom0, "read /n; commit", earlier);
  run(other, "begin; read /n; commit");
  clock.now_us += transactions::RetryTracker::kWindowUs + 1;
  run(dom0, "begin; read /n; commit");
  EXPECT_EQ(last.seq, failed);
}

TEST_F(TransactionRecords, CauseIsTheChangeThatAlteredTheReply) {
  const std::vector<std::tuple<std::string, const char*, Seq>> cases{
      {"read /d/a", "write /d/a 1; write /d/a 1", 1},
      {"read /d/a", "write /d/a 1; write /d/a 0; write /d/a 2", 3},
      {"read /d/a", "write /d/a 1; chmod /d r0; chmod /d/a r0", 1},
      {"read /d/a", "write /d/a 1; begin; write /d/a 2; write /d/a 1; commit", 1},
      {"read /d/a", "write /d/a 1; begin; rm /d/a; write /d/a 1; commit", 1},
      {"read /d/a", "write /d/a 1; begin; rm /d; write /d/a 1; commit", 2},  // now EACCES
      {"read /d/a", "chmod /d/a n0; write /d/a 1; chmod /d/a n0", 1},
      {"read /d/a", "write /d/a 1; begin; rm /d; mkdir /d; commit", 2},
      {"read /d/s/x", "rm /d/s; rm /d", 1},
      {"read /d/s/x", "begin; rm /d/s; write /d/s/x 0; commit; rm /d/s", 2},
      {"read /d/s/x", "rm /d/s; write /d/s/x 0; rm /d", 3},
      {"read /d/n/x", "mkdir /d/n; write /d/n/x 1; write /d/n/x 2", 2},
      {"perms /d/a", "chmod /d/a r0; chmod /d/a r0; chmod /d r0; write /d/a 1", 1},
      {"ls /d", "mkdir /d/n; mkdir /d/tmp; rm /d/tmp; write /d/a 1", 1},
      {"rm /d/a; ls /d", "mkdir /d/n; rm /d/a", 1},
      {"mkdir /d/n; ls /d/n", "mkdir /d/n; mkdir /d/n/x", 2},
      {"mkdir /d/n; read /d/n", "mkdir /d/n; write /d/n 1", 2},
      {"mkdir /d/a; read /d/a", "rm /d/a; mkdir /d/a", 1},
      {"rm /d/vm/x", "write /d/vm/y 1; write /d/vm/z 1", 1},
      {"rm /d/s/x", "rm /d/s/x; rm /d/s", 2},
      {"write /d/s/n 1", "chmod /d/s r0; chmod /d r0", 1}};
  for (const auto& [mine, theirs, cause] : cases) {
    reset_tree();
    const TxId id = open(guest, mine + "; write result 1");
    run(other, theirs);
    ASSERT_EQ(end(guest, id), "EAGAIN") << theirs;
    EXPECT_EQ(last.cause - last.base_seq, cause) << theirs;
  }
}

TEST_F(TransactionRecords, CommitCannotEvictItsOwnChangeByRepeatingRequests) {
  std::string chain = "/d";
  for (int i = 0; i < 200; ++i) chain += "/c";
  reset_tree();
  run(other, "mkdir " + chain + "; chmod /d r0");
  const TxId id = open(dom0, "read /d/a; write /result 1");
  const TxId flood = open(other, "write /d/a 1");
  for (int i = 0; i < 90; ++i) run(other, "rm /d/c; mkdir " + chain, flood);
  ASSERT_EQ(end(other, flood), "OK");
  ASSERT_EQ(end(dom0, id), "EAGAIN");
  EXPECT_EQ(last.cause, head.seq());
}

TEST_F(TransactionRecords, OverwritesAreFoundWithAndWithoutARebase) {
  const std::vector<std::tuple<const char*, const char*, Texts>> cases{
      {"write /d/a 0", "write /d/a 1; write /d/a 1", {"1 /d/a"}},
      {"write /d/a 2; read /d/a", "write /d/a 1", {"1 /d/a"}},
      {"write /d/n 2", "write /d/n 1", {"1 /d/n"}},
      {"write /d/s/x 2", "rm /d/s", {"1 /d/s"}},
      {"chmod /d/a n0", "chmod /d/a r0; write /d/a 1", {"1 /d/a"}},
      {"rm /d", "write /d/s/x 1; write /d/n/m/x 1", {"1 /d/s/x", "2 /d/n"}},
      {"write /d/a 2; write /d/a 1", "write /d/a 1", {}},
      {"write /d/a 2", "write /d/a 0; chmod /d/a r0; mkdir /d/a/child", {}},
      {"chmod /d/a n0", "chmod /d/a b0", {}},
      {"rm /d/s; write /d/s/x 1", "write /d/s/x 1", {}},
      {"rm /d/s", "rm /d/s/x", {}},
      {"write /d/n 1; write /d/n/a 1", "write /d/n/b 1", {}},
      {"read /d/a; write /d/a 2", "write /d/a 1; write /d/a 0", {}}};
  for (const bool is_rebased : {false, true}) {
    for (const auto& [mine, theirs, overwrites] : cases) {
      reset_tree();
      const TxId id = open(dom0, mine);
      run(other, theirs);
      if (is_rebased) rebase();
      ASSERT_EQ(end(dom0, id), "OK") << mine;
      EXPECT_EQ(last.overwrites, overwrites) << mine;
      EXPECT_FALSE(last.details.overwrites_incomplete) << mine;
    }
  }
}

TEST_F(TransactionRecords, OwnChangeAndChangeReadAfterARebaseAreNotOverwritten) {
  reset_tree();
  const TxId id = open(dom0, "write /own 2");
  run(dom0, "write /own 1");
  run(other, "write /d/a 1; rm /d/s");
  rebase();
  run(dom0, "read /d/a; write /d/a 2; ls /d; mkdir /d/s; commit", id);
  EXPECT_EQ(last.overwrites, Texts{});
}

TEST_F(TransactionRecords, OverwritesAreMarkedIncompleteAtEachLimit) {
  // The list is full, the work is used up, and the changes have been evicted.
  for (const auto& [noise, listed] : {std::pair(0, 16U), {15'000, 6U}, {16'384, 0U}}) {
    reset_tree();
    const TxId id = open(dom0, "rm /d");
    for (int i = 0; i < 20; ++i) (void)write(other, fmt::format("/d/{}", i), "1");
    for (int i = 0; i < noise; ++i) (void)write(other, "/noise", std::to_string(i));
    ASSERT_EQ(end(dom0, id), "OK");
    EXPECT_EQ(last.overwrites.size(), listed);
    EXPECT_TRUE(last.details.overwrites_incomplete);
  }
}

TEST_F(TransactionRecords, OverwritesThatDoNotFitIntoTheJournalAreMarkedIncomplete) {
  for (const bool overwrites : {false, true}) {
    journal.journal_bytes = 0;
    const TxId id = open(dom0, "write /a mine");
    run(other, overwrites ? "write /a theirs" : "write /b theirs");
    journal.journal_bytes = 900'000;
    ASSERT_EQ(end(dom0, id), "OK");
    EXPECT_EQ(last.steps.size() + last.overwrites.size(), 0U);
    EXPECT_EQ(last.details.overwrites_incomplete, overwrites);
  }
}

// Tries each amount of free space around the size of a record with steps and overwrites.
TEST_F(TransactionRecords, OptionalDetailsNeverExceedTheSpareSpace) {
  constexpr std::uint64_t kLimit = 875'000;  // for dom0: seven eighths of the journal
  const std::string path = '/' + std::string(1000, 'p');
  run(other, fmt::format("write /r {:x<250}", ""));
  bool had_details = false;
  for (std::uint64_t free = 0; free < 20'000 && !had_details; free += 100) {
    journal.journal_bytes = 0;
    run(other, "mkdir /d");
    const TxId id = open(dom0, "rm /d");
    for (int i = 0; i < 20; ++i) (void)read(dom0, "/r", id);
    for (int i = 0; i < 3; ++i) run(other, fmt::format("write /d{}{} 1", path, i));
    journal.journal_bytes = kLimit - free;
    ASSERT_EQ(end(dom0, id), "OK");
    had_details = !last.steps.empty();
    EXPECT_EQ(last.overwrites.size(), had_details ? 3U : 0U);
    EXPECT_TRUE(!had_details || journal.frame_sizes.back() <= free) << free;
  }
  EXPECT_TRUE(had_details);
}

TEST_F(TransactionRecords, RecordsNameTheClientTheTimeAndTheOutcome) {
  Texts records;
  journal.on_append = [&](const store::Record& record) {
    const auto describe = [](const store::Origin& by) {
      return fmt::format("dom{} #{} {}/{} {}@{} <{}>", by.domid, by.connection, by.pid, by.uid,
                         by.command, by.host, by.started_by);
    };
    std::visit([&](const auto& typed) { EXPECT_EQ(typed.time_us, clock.now_us); }, record);
    if (const auto* commit = std::get_if<store::CommitRecord>(&record)) {
      records.push_back(fmt::format("{} first {} kind {} tx {} base {} rebased {}",
                                    describe(commit->origin), commit->origin.first_seq,
                                    static_cast<int>(commit->kind), commit->tx_id, commit->base_seq,
                                    commit->details.rebased_to));
    } else if (const auto* attempt = std::get_if<store::AttemptRecord>(&record)) {
      records.push_back(fmt::format("{} tx {} base {} {} {} by {} of dom{}",
                                    describe(attempt->origin), attempt->tx_id, attempt->base_seq,
                                    attempt->request, attempt->path, attempt->blocking_seq,
                                    attempt->blocking_domid));
    } else if (const auto* state = std::get_if<store::StateRecord>(&record)) {
      records.push_back(fmt::format("{} watch {}", describe(state->watcher), state->watch_number));
    }
  };
  const auto records_of = [&](const std::function<void()>& action) {
    ++clock.now_us;
    action();
    return std::exchange(records, {});
  };
  const auto identify = [](daemon::Connection& client, const char* command) {
    client.set_process(12, command);
    client.set_forwarded("h", 34);
    client.set_started_by_lookup([] { return "sh"; });
  };
  identify(dom0, "xl");
  identify(other, "xenstore-watch");
  EXPECT_EQ(records_of([&] { run(dom0, "begin; write /a 1; commit; write /a 2"); }),
            (Texts{"dom0 #1 12/34 xl@h <sh> first 0 kind 2 tx 1 base 2 rebased 0",
                   "dom0 #1 12/34 xl@h <> first 3 kind 1 tx 0 base 0 rebased 0"}));
  EXPECT_EQ(records_of([&] {
              const TxId id = open(dom0, "ls /local/domain/5; write /a 3");
              run(guest, "write a 1");
              EXPECT_EQ(end(dom0, id), "EAGAIN");
            }),
            (Texts{"dom5 #1005 0/0 @ <> first 0 kind 1 tx 0 base 0 rebased 0",
                   "dom0 #1 12/34 xl@h <> tx 2 base 4 DIRECTORY /local/domain/5 by 5 of dom5"}));
  EXPECT_EQ(records_of([&] {
              for (const char* token : {"0", "1"}) EXPECT_EQ(watch(other, "/w", token), "OK");
              EXPECT_EQ(call(other, wire::kUnwatch, zstrings({"/w", "1"})), "OK");
              server.session_closed(other);
              server.session_closed(other);
            }),
            (Texts{"dom0 #2 12/0 xenstore-watch@h <sh> watch 0",
                   "dom0 #2 12/0 xenstore-watch@h <sh> watch 1",
                   "dom0 #2 12/0 xenstore-watch@h <> watch 1",
                   "dom0 #2 12/0 xenstore-watch@h <> watch 0"}));
  daemon::Connection& writer = connect();
  identify(writer, "xenopsd");
  EXPECT_EQ(records_of([&] {
              EXPECT_EQ(watch(writer, "/w", "t"), "OK");
              run(writer, "write /a 4; write /a 5");
            }),
            (Texts{"dom0 #3 12/0 xenopsd@h <> watch 0",
                   "dom0 #3 12/34 xenopsd@h <sh> first 0 kind 1 tx 0 base 0 rebased 0",
                   "dom0 #3 12/34 xenopsd@h <> first 12 kind 1 tx 0 base 0 rebased 0"}));
}

TEST_F(TransactionRecords, StepsKeepDataUpToItsLimit) {
  run(dom0, "mkdir /empty");
  const TxId id = open(dom0, fmt::format("write /a {:x<256}; read /a; rm /none/x", ""));
  (void)call(dom0, wire::kDirectoryPart, zstrings({"/empty", "0"}), id);
  run(dom0, "perms /a; mkdir /b; commit", id);
  const std::string value(256, 'x');
  EXPECT_EQ(last.steps, (Texts{"WRITE /a " + value, "READ /a " + value, "RM /none/x ENOENT",
                               "DIRECTORY_PART /empty ", "GET_PERMS /a n0,", "MKDIR /b "}));
}

TEST_F(TransactionRecords, OverwrittenPathsAreLimitedInTotalSize) {
  constexpr std::size_t kPathBytes = TransactionDetails::kMaxOverwriteBytes / 2;
  for (const std::size_t excess : {0U, 1U}) {
    reset_tree();
    const TxId id = open(dom0, "rm /d");
    run(other, fmt::format("write {:a<{}} 1; write {:b<{}} 1", "/d/", kPathBytes, "/d/",
                           kPathBytes + excess));
    ASSERT_EQ(end(dom0, id), "OK");
    EXPECT_EQ(last.overwrites.size(), 2 - excess);
    EXPECT_EQ(last.details.overwrites_incomplete, excess != 0);
  }
}

TEST_F(TransactionRecords, ChangeCountsAsSeenOnlyIfARequestCouldRevealIt) {
  // The guest's requests follow a rebase, so they see the other client's change.
  const std::vector<std::tuple<const char*, const char*, bool>> cases{
      {"write /d/a 1", "read /d/a; write /d/a 2", false},
      {"write /d/a 1", "perms /d/a; ls /d/a; ls /d; read /d; write /d/a 2", true},
      {"write /d/a 1", "mkdir /d/a; write /d/s 1; rm /d/s; read /d/a; write /d/a 2", false},
      {"write /d/a 1", "write /d/a 2; read /d/a", true},
      {"write /d/a 1", "rm /d/a; read /d/a", true},
      {"write /d/a 1; chmod /d/a w0", "read /d/a; write /d/a 2", true},
      {"chmod /d/a b5", "perms /d/a; chmod /d/a n5", false},
      {"chmod /d/a b5", "write /d/a 0; perms /d/a; chmod /d/a n5", false},
      {"chmod /d/a b5", "read /d/a; chmod /d/a n5; perms /d/a", true},
      {"mkdir /d/n", "ls /d; rm /d/n", false},
      {"mkdir /d/n", "perms /d/n; rm /d/n", false},
      {"mkdir /d/n", "read /d; ls /d/s; rm /d/n", true},
      {"mkdir /d/n", "mkdir /d/n/x; ls /d; rm /d/n", true},
      {"mkdir /d/n", "write /d/n 1; ls /d; rm /d/n", true},
      {"rm /d/a", "read /d/a; write /d/a 2", false},
      {"rm /d/a", "mkdir /d/b; ls /d; write /d/a 2", false},
      {"rm /d/a", "mkdir /d/a; ls /d", true}};
  for (const auto& [theirs, mine, is_overwritten] : cases) {
    reset_tree();
    const TxId id = start(guest);
    run(other, theirs);
    rebase();
    run(guest, std::string(mine) + "; commit", id);
    EXPECT_EQ(last.overwrites.size(), is_overwritten ? 1U : 0U) << theirs << " | " << mine;
  }
}

TEST_F(TransactionRecords, OpenTransactionsAreListedInPages) {
  (void)open(guest, "write a 1; read b");
  clock.now_us += 2'000;
  for (int i = 0; i < 40; ++i) (void)open(dom0, fmt::format("read /{:x<3000}", ""));
  std::vector<client::OpenTransaction> all;
  for (std::optional<std::uint64_t> next = 0; next;) {
    const auto page = client::Page<client::OpenTransaction>::parse(
                          control({"vxs-transactions", std::to_string(*next)}))
                          .value();
    all.insert(all.end(), page.entries.begin(), page.entries.end());
    next = page.next;
  }
  ASSERT_EQ(all.size(), 41U);
  EXPECT_EQ(all.back(), (client::OpenTransaction{.connection = guest.id(),
                                                 .id = 1,
                                                 .domid = 5,
                                                 .started_us = clock.now_us - 2'000,
                                                 .age_us = 2'000,
                                                 .start_seq = head.seq(),
                                                 .requests = 2,
                                                 .writes = 1,
                                                 .last_path = "/local/domain/5/b"}));
  EXPECT_EQ(daemon::server_status(server).oldest_transaction_ms, 2U);
  EXPECT_EQ(control({"vxs-transactions", "x"}), "EINVAL");
}

using HaTransactionRecords = DeferredJournalTest;

TEST_F(HaTransactionRecords, AbortDoesNotWaitForItsRecord) {
  auto& client = connect();
  const TxId id = start_durably(client);
  EXPECT_EQ(write(client, "/a", "1", id), "OK");
  EXPECT_EQ(end(client, id, "F"), "OK");
  EXPECT_EQ(journal.last_seq(), journal.durable_seq() + 1);
}

}  // namespace
}  // namespace vxs::test
