// Tests what the daemon reports to `vxs`: its status, and the lists of the CONTROL commands vxs-*.
#include <algorithm>

#include "daemon/client/lists.hh"
#include "daemon/server/control/control_nodes.hh"
#include "daemon/server/control/control_vxs_quota.hh"
#include "daemon/server/server_status.hh"
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using client::ClientActivity;
using client::OwnedSubtree;
using daemon::RequestCounters;
using testing::ElementsAre;

class ClientCounting : public QuotaTest {
 protected:
  std::vector<ClientActivity> clients() {
    std::vector<ClientActivity> all;
    for (std::optional<std::uint64_t> first = 0; first;) {
      auto page = client::Page<client::ClientActivity>::parse(
                      control({"vxs-clients", std::to_string(*first)}))
                      .value();
      all.insert(all.end(), page.entries.begin(), page.entries.end());
      first = page.next;
    }
    return all;
  }
  ClientActivity find(DomId domid, const std::string& command = "") {
    for (const ClientActivity& client : clients()) {
      if (client.domid == domid && client.command == command) return client;
    }
    ADD_FAILURE() << "no such client: " << domid << ' ' << command;
    return {};
  }
  daemon::Connection& run_command(const std::string& command, int requests = 1) {
    daemon::Connection& connection = connect();
    connection.set_process(1, command);
    for (int i = 0; i < requests; ++i) (void)read(connection, "/");
    return connection;
  }
  void pass_seconds(int seconds, int reads_per_second = 0) {
    for (int second = 0; second < seconds; ++second) {
      for (int i = 0; i < reads_per_second; ++i) (void)read(guest, "name");
      clock.now_us += 1'000'000;
      (void)server.tick();
    }
  }
};

TEST_F(ClientCounting, CountsRequestsErrorsAndRefusalsOfEachGuest) {
  auto& other = make_guest(6);
  EXPECT_EQ(write(guest, "a", "1"), "OK");
  EXPECT_EQ(read(guest, "missing"), "ENOENT");
  EXPECT_EQ(write(guest, "/denied", ""), "EACCES");
  EXPECT_EQ(write(other, "a", "1"), "OK");
  const ClientActivity counted = find(5);
  EXPECT_EQ(std::tuple(counted.requests, counted.errors, counted.refusals), std::tuple(3, 2, 1));
  EXPECT_EQ(counted.most_read_path, "") << "too few samples";
  EXPECT_EQ(find(6).requests, 1U);
}

TEST_F(ClientCounting, RateFollowsTheLastTenSeconds) {
  pass_seconds(33, 100);
  EXPECT_NEAR(find(5).requests_per_second, 100, 0.1);
  pass_seconds(11, 10);
  EXPECT_NEAR(find(5).requests_per_second, 10, 0.1);
  pass_seconds(11);
  EXPECT_EQ(find(5).requests_per_second, 0);
  pass_seconds(1, 60);
  EXPECT_NEAR(find(5).requests_per_second, 10, 4) << "the idle windows count too";
}

TEST_F(ClientCounting, FindsMostReadPathAmongDistinctOnesAndFollowsChange) {
  for (const std::string hot : {"first", "second"}) {
    for (int i = 0; i < 10'000; ++i) {
      (void)read(guest, hot);
      (void)read(guest, "cold" + std::to_string(i));
    }
    EXPECT_EQ(find(5).most_read_path, "/local/domain/5/" + hot);
  }
}

TEST_F(ClientCounting, SumsConnectionsOfOneCommand) {
  for (int i = 0; i < 3; ++i) server.remove_connection(run_command("a\tb\n", 2));
  EXPECT_EQ(find(0, "a\tb\n").requests, 6U);
}

TEST_F(ClientCounting, ListsAllClientsOverSeveralPages) {
  for (int i = 10; i < 70; ++i) run_command(std::string(13, '\xff') + std::to_string(i));
  EXPECT_TRUE(client::Page<client::ClientActivity>::parse(control({"vxs-clients"})).value().next);
  EXPECT_EQ(clients().size(), 61U);
}

TEST(RequestCounting, NumberOfCommandsIsBoundedAndBusyOnesStay) {
  RequestCounters counters(0);
  const auto run = [&](const std::string& command) {
    daemon::Peer peer;
    peer.command = command;
    auto client = counters.open(peer);
    counters.count_request(*client, peer, {}, "");
    return client;
  };
  for (int i = 0; i < 10; ++i) run("busy");
  for (int i = 0; i < 500; ++i) run("once" + std::to_string(i));
  EXPECT_EQ(counters.commands().size(), RequestCounters::kMaxCommands);
  EXPECT_EQ(counters.commands().at("busy")->requests, 10U);
  std::vector<std::shared_ptr<daemon::ClientCounters>> connected(500);
  for (std::size_t i = 0; i < connected.size(); ++i) connected[i] = run(std::to_string(i));
  EXPECT_EQ(counters.commands().size(), RequestCounters::kMaxCommands + 1);
  EXPECT_EQ(counters.commands().at(std::string(RequestCounters::kOtherCommands))->requests,
            500 - RequestCounters::kMaxCommands);
}

TEST_F(ClientCounting, ListsOpenSocketsOfEachProcessOverSeveralPages) {
  for (int pid = 1000; pid < 1300; ++pid) connect().set_process(pid, "xenstore-watch");
  for (int i = 0; i < 3; ++i) connect().set_process(2000, "");
  std::vector<client::SocketHolder> holders;
  int pages = 0;
  for (std::optional<std::uint64_t> first = 0; first; ++pages) {
    const auto page =
        client::Page<client::SocketHolder>::parse(control({"vxs-sockets", std::to_string(*first)}))
            .value();
    holders.insert(holders.end(), page.entries.begin(), page.entries.end());
    first = page.next;
  }
  EXPECT_GT(pages, 1);
  EXPECT_EQ(std::ranges::count(holders, "xenstore-watch", &client::SocketHolder::command), 300);
  EXPECT_EQ(holders.back(), (client::SocketHolder{2000, "", 3}));
  EXPECT_EQ(control({"vxs-sockets", "x"}), "EINVAL");
}

class CallerSampling : public testing::Test {
 protected:
  /// Makes requests as `command`, which `script` runs.
  void run(const std::string& script, int requests, const std::string& command = "tool") {
    daemon::Peer peer;
    peer.command = command;
    const auto client = counters_.open(peer);
    for (int i = 0; i < requests; ++i) {
      counters_.count_request(*client, peer, {}, "");
      if (!client->needs_caller()) continue;
      client->add_caller(script, 1);
      ++samples_;
    }
  }
  void pass_window() { counters_.advance(now_us_ += RequestCounters::kWindowUs); }
  [[nodiscard]] std::vector<client::CallerActivity> callers() const {
    return counters_.callers(*counters_.commands().at("tool"), now_us_);
  }
  [[nodiscard]] client::CallerActivity caller(const std::string& script) const {
    const auto all = callers();
    const auto found = std::ranges::find(all, script, &client::CallerActivity::command);
    return found == all.end() ? client::CallerActivity() : *found;
  }

  RequestCounters counters_{0};
  std::int64_t now_us_ = 0;
  std::uint32_t samples_ = 0;
};

TEST_F(CallerSampling, PeriodicScriptsGetTheirSharesAtFourSamplesPerSecond) {
  for (int window = 0; window < 40; ++window) {
    for (int i = 0; i < 1024; ++i) {
      run("frequent", 3);
      run("rare", 1);
    }
    pass_window();
  }
  EXPECT_NEAR(static_cast<double>(caller("rare").requests), 40 * 1024, 8000);
  EXPECT_NEAR(static_cast<double>(caller("frequent").requests), 120 * 1024, 8000);
  EXPECT_NEAR(samples_, 40 * 5 * 4, 250);
}

TEST_F(CallerSampling, NewScriptReplacesAnIdleOneAndGetsTheRate) {
  run("old", 100'000);
  for (int i = 0; i < 3; ++i) pass_window();
  for (int i = 0; i < 50; ++i) run("once" + std::to_string(i), 40);
  for (int i = 0; i < 3; ++i) pass_window();
  run("new", 500);
  pass_window();
  EXPECT_EQ(callers().size(), RequestCounters::kMaxCallers);
  EXPECT_DOUBLE_EQ(caller("new").requests_per_second, 100);
  pass_window();
  EXPECT_DOUBLE_EQ(caller("new").requests_per_second, 0);
}

TEST_F(CallerSampling, UnknownCallerKeepsItsShare) {
  run("known", 500);
  run("", 1500);
  EXPECT_EQ(callers().size(), 1U);
  EXPECT_NEAR(static_cast<double>(caller("known").requests), 500, 200);
}

TEST_F(CallerSampling, SamplesOfAllCommandsAreLimitedInEachWindow) {
  for (std::uint32_t window = 1; window <= 2; ++window) {
    for (int i = 0; i < 1000; ++i) run("script", 40, std::to_string(i));
    EXPECT_EQ(samples_, window * RequestCounters::kMaxCallerSamplesPerWindow);
    pass_window();
  }
}

class LargestSubtrees : public testing::Test {
 protected:
  /// Adds `directory` and `count` children.
  void add(const std::string& directory, int count = 0) {
    paths_.push_back(directory);
    for (int i = 0; i < count; ++i) paths_.push_back(directory + '/' + std::to_string(i));
  }
  [[nodiscard]] std::vector<OwnedSubtree> subtrees() const {
    return daemon::largest_subtrees({paths_.begin(), paths_.end()});
  }

 private:
  std::vector<std::string> paths_;
};

TEST_F(LargestSubtrees, StopsAtDirectoryOfSimilarEntries) {
  add("/local/domain/1/backend");
  add("/local/domain/1/backend/vif", 46);
  add("/local/domain/1/backend/vif/48");
  add("/local/domain/1/backend/vif/48/0", 10);
  add("/local/domain/1/data", 2);
  EXPECT_THAT(subtrees(), ElementsAre(OwnedSubtree{"/local/domain/1/backend/vif", 59, 47}));
}

TEST_F(LargestSubtrees, ListsSeveralPlacesAnywhereInTheTree) {
  add("/local/domain/1/data/a/b", 30);
  add("/local/domain/1/data-x", 20);
  add("/local/domain/1/attr", 25);
  add("/tool/shared", 24);
  add("/vm/x", 1);
  EXPECT_THAT(subtrees(), ElementsAre(OwnedSubtree{"/local/domain/1/data/a/b", 31, 30},
                                      OwnedSubtree{"/local/domain/1/attr", 26, 25},
                                      OwnedSubtree{"/tool/shared", 25, 24},
                                      OwnedSubtree{"/local/domain/1/data-x", 21, 20}));
}

TEST_F(LargestSubtrees, DeepChainGivesShortPath) {
  EXPECT_TRUE(subtrees().empty());
  std::string path = "/local/domain/1";
  for (int i = 0; i < 1000; ++i) add(path += "/d");
  ASSERT_EQ(subtrees().size(), 1U);
  EXPECT_LE(subtrees()[0].path.size(), 200U);
}

TEST_F(ClientCounting, RateIncludesThePreviousWindowOfAnIdleClient) {
  RequestCounters counters(0);
  const auto counted = counters.open(guest.peer());
  for (int i = 0; i < 50; ++i) counters.count_request(*counted, guest.peer(), {}, "");
  counters.advance(RequestCounters::kWindowUs);
  EXPECT_DOUBLE_EQ(counters.rate(*counted, RequestCounters::kWindowUs), 10);
  counters.advance(2 * RequestCounters::kWindowUs);
  EXPECT_DOUBLE_EQ(counters.rate(*counted, 2 * RequestCounters::kWindowUs), 0);
}

TEST_F(ClientCounting, ListOfWatchesIsSplitIntoPages) {
  constexpr std::size_t kWatches = 100;
  for (std::size_t i = 0; i < kWatches; ++i) {
    ASSERT_EQ(watch(guest, "/a", std::to_string(i) + std::string(50, 't')), "OK");
  }
  std::size_t pages = 0, watches = 0;
  for (std::optional<std::uint64_t> first = 0; first; ++pages) {
    const auto page =
        client::Page<client::Watcher>::parse(control({"vxs-watches", "/a", std::to_string(*first)}))
            .value();
    watches += page.entries.size();
    first = page.next;
  }
  EXPECT_GT(pages, 1U);
  EXPECT_EQ(watches, kWatches);
}

TEST_F(ClientCounting, RateIsAveragedOverAtLeastASecond) {
  for (int i = 0; i < 7; ++i) (void)read(guest, "name");
  clock.now_us += 1000;
  EXPECT_DOUBLE_EQ(find(5).requests_per_second, 7);
}

TEST_F(ClientCounting, OnlyAPathThatIsReadRepeatedlyStandsOut) {
  for (int i = 0; i < 2000; ++i) {
    (void)read(guest, "cold" + std::to_string(i));
    (void)mkdir(guest, "written");
    ASSERT_EQ(guest.counters->most_read_path(), "") << i;
  }
  const std::string path = '/' + std::string(300, 'p');
  for (int i = 0; i < 1500; ++i) (void)call(guest, wire::kGetPerms, zstrings({path}));
  EXPECT_EQ(find(5).most_read_path, path.substr(0, 200));
  for (int i = 0; i < 1500; ++i) (void)call(dom0, wire::kGetPerms, zstrings({"@releaseDomain"}));
  EXPECT_EQ(find(0).most_read_path, "@releaseDomain");
}

TEST_F(ClientCounting, NewCommandReplacesTheLeastActiveOne) {
  RequestCounters counters(0);
  daemon::Peer peer;
  for (std::size_t i = 0; i <= RequestCounters::kMaxCommands; ++i) {
    peer.command = std::to_string(i);
    counters.open(peer)->requests = i == 50 ? 1 : 2;
  }
  EXPECT_FALSE(counters.commands().contains("50"));
  EXPECT_EQ(counters.open(peer)->requests, 2U);
  EXPECT_EQ(counters.commands().size(), RequestCounters::kMaxCommands) << "it was not new again";
}

TEST(LargestSubtree, DirectoryIsDividedOnlyIfAFewChildrenHoldMostOfItsNodes) {
  // Returns the names of the subtrees, given the size of each child and the number of leaves.
  const auto divide = [](const std::string& directory, std::vector<int> sizes, int leaves) {
    sizes.resize(sizes.size() + static_cast<std::size_t>(leaves), 1);
    std::vector<std::string> paths;
    for (std::size_t child = 0; child < sizes.size(); ++child) {
      for (int i = 0; i < sizes[child]; ++i)
        paths.push_back(fmt::format("{}/{}/{}", directory, child, i));
    }
    std::string names;
    for (const OwnedSubtree& subtree : daemon::largest_subtrees({paths.begin(), paths.end()}))
      names += subtree.path + ' ';
    return names;
  };
  EXPECT_EQ(divide("/d", {50, 25}, 25), "/d/0 /d/1 ");
  EXPECT_EQ(divide("/d", {49, 26}, 25), "/d ") << "no child has half";
  EXPECT_EQ(divide("/d", {50, 24}, 26), "/d ") << "the large ones have less than three quarters";
  EXPECT_EQ(divide("/d", {81, 10, 9}, 0), "/d/0 /d/1 ") << "a subtree needs a tenth";
  EXPECT_EQ(divide("/d", {81, 10, 10}, 0), "/d/0 ");
  EXPECT_EQ(divide("/d", {2}, 0), "/d/0 ");
  EXPECT_EQ(divide("/d", {}, 1), "/ ");
  EXPECT_EQ(divide("", {2, 2, 2}, 0), "/0 /1 /2 ");
  EXPECT_EQ(divide("/local/domain/1", {2, 2, 2}, 0),
            "/local/domain/1/0 /local/domain/1/1 /local/domain/1/2 ");
  EXPECT_EQ(divide("/local/domain/1/a", {2, 2, 2}, 0), "/local/domain/1/a ");
}

class Reports : public QuotaTest {
 protected:
  /// Returns the entries of all pages, starting at `first`. `command` lacks that argument.
  template <typename Entry>
  std::vector<Entry> list(const std::string& command, std::uint64_t first = 0) {
    std::vector<Entry> all;
    for (std::optional<std::uint64_t> next = first; next;) {
      const std::string text =
          call(dom0, wire::kControl, command + zstrings({std::to_string(*next)}));
      const auto page = client::Page<Entry>::parse(text).value();
      EXPECT_TRUE(!page.next || text.size() > protocol::kMaxPayload * 3 / 4) << text;
      all.insert(all.end(), page.entries.begin(), page.entries.end());
      next = page.next;
    }
    return all;
  }
  daemon::Connection& forwarded(const std::string& command) {
    daemon::Connection& connection = connect();
    connection.set_process(12, command);
    connection.set_forwarded("host2", 34);
    return connection;
  }
};

TEST_F(Reports, StatusHasEveryFieldThatTheServerKnows) {
  const client::Status initial = daemon::server_status(server);
  EXPECT_EQ(initial.journal_state, client::JournalState::kOk);
  EXPECT_EQ(initial.missed_events, 0U);
  EXPECT_FALSE(initial.oldest_transaction_ms || initial.missed_events_time);

  ASSERT_EQ(watch(guest, "a", "t"), "OK");
  for (const bool conflicts : {true, false, false}) {
    const auto id = start(dom0);
    if (conflicts) (void)read(dom0, "/local/domain/5/a", id);
    ASSERT_EQ(write(dom0, "/b", std::to_string(id), id), "OK");
    ASSERT_EQ(write(guest, "a", ""), "OK");
    ASSERT_EQ(end(dom0, id), conflicts ? "EAGAIN" : "OK");
  }
  for (int i = 0; i < 5; ++i) ASSERT_EQ(write(guest, "/denied", ""), "EACCES");
  (void)start(guest);
  clock.now_us += 700'000;
  (void)start(dom0);
  journal.append_errno = ENOSPC;
  ASSERT_EQ(write(dom0, "/c", ""), "ENOSPC");
  journal.mark_durable(3);
  journal.journal_bytes = 1234;
  server.delivery().backpressure().restore_losses({.expired = 31,
                                                   .dropped = 32,
                                                   .coalesced = 33,
                                                   .missed = {1, 42, 43, "a"},
                                                   .missed_by_guests = {51, 52, 53, "b"},
                                                   .floods = {61, 62, 63, "c"}});
  using client::Timestamp;
  const client::Status expected{.seq = 13,
                                .durable_seq = 3,
                                .journal_state = client::JournalState::kFailing,
                                .journal_bytes = 1234,
                                .connections = 2,
                                .watches = 1,
                                .open_transactions = 2,
                                .oldest_transaction_ms = 700,
                                .unrecorded_transactions = 0,
                                .nodes = 6,
                                .tree_bytes = head.tree().bytes(),
                                .snapshot_bytes = 0,
                                .requests = 24,
                                .failed_requests = 8,
                                .refused_requests = 5,
                                .omitted_refusals = 3,
                                .commits = 7,
                                .merges = 2,
                                .conflicts = 1,
                                .rejected_writes = 1,
                                .delayed_writes = 0,
                                .events = 4,
                                .expired_events = 31,
                                .dropped_events = 32,
                                .coalesced_events = 33,
                                .missed_events = 1,
                                .missed_events_time = Timestamp{42},
                                .missed_events_domid = 43,
                                .missed_events_watcher = "a",
                                .guest_missed_events = 51,
                                .guest_missed_events_time = Timestamp{52},
                                .guest_missed_events_domid = 53,
                                .guest_missed_events_watcher = "b",
                                .event_floods = 61,
                                .event_flood_time = Timestamp{62},
                                .event_flood_domid = 63,
                                .event_flood_watcher = "c"};
  EXPECT_EQ(client::to_text(daemon::server_status(server)), client::to_text(expected));
}

TEST_F(Reports, CommandsCheckTheNumberAndRangeOfTheirArguments) {
  const auto run = [this](std::string line) {
    std::ranges::replace(line, ' ', '\0');
    return call(dom0, wire::kControl, line + '\0');
  };
  for (const char* valid :
       {"vxs-clients", "vxs-clients 1000000", "vxs-transactions", "vxs-transactions 1000000000",
        "vxs-watches /a", "vxs-watches @releaseDomain 4000000000", "vxs-quota", "vxs-quota 65535",
        "vxs-nodes 9", "quota set nodes 1", "quota set nodes 2147483647", "quota max -r",
        "quota-soft set memory 1"}) {
    EXPECT_FALSE(run(valid).starts_with('E')) << valid;
  }
  for (const char* invalid : {"vxs-clients x",
                              "vxs-clients 1000001",
                              "vxs-clients 0 0",
                              "vxs-transactions 1000000001",
                              "vxs-transactions 0 0",
                              "vxs-watches",
                              "vxs-watches /a//b",
                              "vxs-watches /a x",
                              "vxs-watches /a 4000000001",
                              "vxs-watches /a 0 0",
                              "vxs-quota x",
                              "vxs-quota 0 0",
                              "vxs-nodes",
                              "vxs-nodes x",
                              "vxs-nodes 5 5",
                              "vxs-enable-ring",
                              "vxs-enable-ring x",
                              "vxs-enable-ring 5 5",
                              "quota x",
                              "quota 5 5",
                              "quota max x",
                              "quota max -r -r",
                              "quota set nodes",
                              "quota set nodes 0",
                              "quota set nodes 2147483648",
                              "quota set nodes 1 1",
                              "quota set unknown 1",
                              "quota set soft-memory 1",
                              "quota-soft 5",
                              "quota-soft set nodes 1",
                              "check x",
                              "help x",
                              "print",
                              "print a b"}) {
    EXPECT_EQ(run(invalid), "EINVAL") << invalid;
  }
}

TEST_F(Reports, ListsContinueAtAnyPositionWithoutGapsOrRepeats) {
  constexpr std::size_t kCount = 200;
  for (std::size_t i = 0; i < kCount; ++i) {
    daemon::Connection& client = i < 180 ? make_guest(static_cast<DomId>(100 + i)) : connect();
    if (!client.account) client.set_process(1, std::to_string(i));
    ASSERT_EQ(watch(client, "/a", std::string(i % 64, 't')), "OK");
    (void)start(client);
  }
  const auto expect_suffixes = [&]<typename Entry>(const std::string& command, std::size_t count,
                                                   auto Entry::*key) {
    const auto all = list<Entry>(command);
    ASSERT_EQ(all.size(), count);
    for (const std::size_t first : {std::size_t{1}, std::size_t{77}, count - 1, count}) {
      const auto rest = list<Entry>(command, first);
      EXPECT_TRUE(std::ranges::equal(rest, std::span(all).subspan(first), {}, key, key)) << first;
    }
    const auto first_page = client::Page<Entry>::parse(call(dom0, wire::kControl, command)).value();
    EXPECT_TRUE(first_page.next);
    EXPECT_EQ(first_page.entries.at(0).*key, all[0].*key);
  };
  expect_suffixes(zstrings({"vxs-watches", "/a"}), kCount, &client::Watcher::connection);
  expect_suffixes(zstrings({"vxs-transactions"}), kCount, &client::OpenTransaction::connection);
  expect_suffixes(zstrings({"vxs-clients"}), kCount + 1, &ClientActivity::domid);
  EXPECT_EQ(list<client::DomainUsage>(zstrings({"vxs-quota"}), 150).size(), 130U);
}

TEST_F(Reports, WatchListHasTheClientItsEventCountsAndTheRelationToThePath) {
  daemon::Connection& client = forwarded("xl");
  ASSERT_EQ(watch(client, "/a", std::string(65, 't')), "OK");
  ASSERT_EQ(watch(guest, "/a/b/c", "below"), "OK");
  ASSERT_EQ(watch(guest, "/a/bb", "beside"), "OK");
  ASSERT_EQ(watch(guest, "@releaseDomain", "special"), "OK");
  for (const char* path : {"/a/1", "/a/2", "/a/3", "/a/1", "/a/1"})
    ASSERT_EQ(write(dom0, path, ""), "OK");
  client.outbox.count_coalesced(5);
  for (int i = 0; i < 4; ++i) client.outbox.count_dropped();
  using client::Watcher;
  EXPECT_THAT(
      list<Watcher>(zstrings({"vxs-watches", "/a/b"})),
      ElementsAre(
          Watcher{client.id(), 0, 12, "xl", {1, 2, 5, 4, 3}, false, "/a", std::string(64, 't')},
          Watcher{guest.id(), 5, 0, "", {.sent = 3}, true, "/a/b/c", "below"}));
  EXPECT_THAT(list<Watcher>(zstrings({"vxs-watches", "@releaseDomain"})),
              ElementsAre(testing::Field(&Watcher::token, "special")));
}

TEST_F(Reports, TransactionListShowsRetriesAndConflictsAndNoNegativeAge) {
  daemon::Connection& client = forwarded("xl");
  const std::string path = '/' + std::string(300, 'p');
  const auto lose = [&] {
    const auto id = start(client);
    (void)read(client, path, id);
    EXPECT_EQ(write(client, path, "", id), "OK");
    EXPECT_EQ(write(dom0, path, std::to_string(id)), "OK");
    return id;
  };
  ASSERT_EQ(end(client, lose()), "EAGAIN");
  const client::OpenTransaction expected{.connection = client.id(),
                                         .id = 2,
                                         .pid = 12,
                                         .command = "xl",
                                         .started_us = clock.now_us,
                                         .start_seq = head.seq(),
                                         .requests = 2,
                                         .writes = 1,
                                         .attempt = 2,
                                         .has_conflict = true,
                                         .last_path = path.substr(0, 200),
                                         .host = "host2"};
  lose();
  clock.now_us += transactions::SnapshotLimits().age_us;
  (void)server.tick();
  clock.now_us = 1;
  EXPECT_THAT(list<client::OpenTransaction>(zstrings({"vxs-transactions"})), ElementsAre(expected));
  EXPECT_EQ(daemon::server_status(server).oldest_transaction_ms, 0U);
}

TEST_F(Reports, QuotaListShowsTheConnectedInstanceFirstWithItsMemoryAndThrottling) {
  for (const Incarnation incarnation : {1U, 2U})
    server.accounts().open({5, incarnation}, {})->add_nodes(static_cast<int>(incarnation), 0);
  for (const Incarnation incarnation : {1U, 2U}) server.accounts().close({5, incarnation});
  daemon::Account& account = *guest.account;
  account.add_transactions(0, 10);
  account.add_watches(0, 20);
  account.add_queued(30);
  set_quota(5, "memory", 1);
  for (Seq seq = 1; seq <= 6; ++seq) account.charge_credit(clock.now_us, seq);
  const auto usage = list<client::DomainUsage>(zstrings({"vxs-quota"}), 5);
  ASSERT_EQ(usage.size(), 3U);
  EXPECT_EQ(usage[0].memory, (client::DomainUsage::Memory{account.memory().nodes, 10, 20, 30}));
  EXPECT_THAT(usage[0].throttle_reasons, ElementsAre("memory", "credits"));
  EXPECT_EQ(usage[0].credits, -1);
  EXPECT_EQ(usage[0].resources.size(), config::kQuotaCount);
  EXPECT_EQ(std::tuple(usage[1].has_quotas, usage[1].resources[0].used, usage[2].resources[0].used),
            std::tuple(false, 2, 1));
}

TEST_F(Reports, ThrottlingAndSoftQuotasDoNotListADomainAsOverQuota) {
  set_quota(5, "outstanding", 1);
  set_quota(5, "soft-memory", 1);
  send_request(guest, wire::kRead, zstrings({"a"}));
  server.apply_throttling();
  for (const auto quota : {config::Quota::kOutstanding, config::Quota::kSoftMemory}) {
    EXPECT_EQ(quota_usage(guest, quota).exceeded, 1U);
    EXPECT_EQ(quota_usage(guest, quota).last_exceeded_us, clock.now_us);
  }
  EXPECT_THAT(daemon::quota_exceeded_domains(server.accounts()), testing::IsEmpty());

  daemon::Connection& other = make_guest(6);
  for (const auto& [client, quota] : {std::pair(&guest, config::Quota::kWatches),
                                      {&other, config::Quota::kWatches},
                                      {&guest, config::Quota::kNodes}}) {
    ++clock.now_us;
    client->account->record_exceeded(quota);
  }
  EXPECT_THAT(daemon::quota_exceeded_domains(server.accounts()), ElementsAre(5, 6));
}

}  // namespace
}  // namespace vxs::test
