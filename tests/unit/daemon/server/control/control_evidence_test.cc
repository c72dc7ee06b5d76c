// Tests CONTROL vxs-clients and vxs-sockets, and the subtrees that CONTROL vxs-nodes reports.
#include <algorithm>

#include "daemon/client/lists.hh"
#include "daemon/server/control/control_nodes.hh"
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

}  // namespace
}  // namespace vxs::test
