// Tests the budget for the watch events of a guest's commit.
#include <random>
#include <set>

#include "tests/support/daemon/quota_fixture.hh"
#include "tests/support/long_run.hh"

namespace vxs::test {
namespace {

using testing::Each;
using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;
using testing::StartsWith;

class LargeCommit : public QuotaTest {
 protected:
  LargeCommit() {
    EXPECT_EQ(write(dom0, "/shared", ""), "OK");
    EXPECT_EQ(set_perms(dom0, "/shared", {"b0"}), "OK");
  }
  daemon::Connection& with_watches(daemon::Connection& watcher, int count) {
    for (int i = 0; i < count; ++i) EXPECT_EQ(watch(watcher, "/shared", std::to_string(i)), "OK");
    return watcher;
  }
  /// Returns the writer's own events.
  std::vector<std::string> commit_nodes(daemon::Connection& writer, int count) {
    const auto id = start(writer);
    for (int i = 0; i < count; ++i)
      EXPECT_EQ(write(writer, fmt::format("/shared/a/{}", i), "", id), "OK");
    send_request(writer, wire::kTransactionEnd, zstrings({"T"}), id);
    auto output = take_output(writer);
    EXPECT_EQ(std::erase(output, "OK"), 1U);
    EXPECT_EQ(server.end_iteration(), journal.last_seq()) << "no event may remain to be queued";
    return output;
  }
};

TEST_F(LargeCommit, G7_BudgetCoversAllWatchersTogether) {
  std::vector<daemon::Connection*> watchers;
  for (DomId domid = 10; domid < 50; ++domid)
    watchers.push_back(&with_watches(make_guest(domid), 1));
  const auto before = server.delivery().fired_count();
  commit_nodes(guest, 1000);
  EXPECT_LT(server.delivery().fired_count() - before, 4000U);
  for (auto* watcher : watchers) EXPECT_FALSE(watcher->outbox.empty());
  EXPECT_THAT(take_output(*watchers.back()), ElementsAre("event /shared/a 0"));
  EXPECT_EQ(watchers.back()->outbox.event_counts().coalesced, 1000U);
}

TEST_F(LargeCommit, G7_OneGuestsWatchesCostOtherClientsNoExactEvent) {
  auto& hostile = with_watches(make_guest(1), 512);
  auto& modest = with_watches(make_guest(6), 2);
  with_watches(dom0, 3);
  EXPECT_THAT(commit_nodes(with_watches(guest, 1), 20), SizeIs(20));
  EXPECT_THAT(take_output(modest), SizeIs(40));
  EXPECT_THAT(take_output(dom0), SizeIs(60));
  const auto events = take_output(hostile);
  EXPECT_THAT(events, SizeIs(512));
  EXPECT_THAT(events, Each(StartsWith("event /shared/a ")));
  EXPECT_EQ(server.delivery().backpressure().losses().floods.count, 0U);
}

TEST_F(LargeCommit, CommitOfDom0KeepsExactEvents) {
  with_watches(guest, 10);
  commit_nodes(dom0, 1000);
  EXPECT_THAT(take_output(guest), SizeIs(10'000));
  check_accounting();
}

// Compares Watches::fire_within() with Watches::fire(), which matches one path at a time.
TEST_F(LargeCommit, D1_D2_D8_PlanAgreesWithExactMatching) {
  std::mt19937_64 random(support::run_seed(1));
  const auto random_path = [&] {
    std::string path = "/shared";
    for (auto depth = random() % 4; depth > 0; --depth)
      path += std::array{"/a", "/a-", "/ab"}[random() % 3];
    return path;
  };
  const std::array watchers{&connect(), &guest, &make_guest(6)};
  using Event = std::pair<const store::Watch*, std::string>;
  const auto append_to = [](std::vector<Event>& events) {
    return [&events](daemon::Connection&, const store::Watch& watch, std::string_view path) {
      events.emplace_back(&watch, path);
    };
  };
  for (int round = 0; round < 300 && !HasFailure(); ++round) {
    for (auto* watcher : watchers) ASSERT_EQ(call(*watcher, wire::kResetWatches, ""), "OK");
    std::set<std::string> paths;
    for (int i = 0; i < 12; ++i) {
      const std::string& path = *paths.insert(random_path()).first;
      ASSERT_EQ(write(dom0, path, ""), "OK");
      ASSERT_EQ(set_perms(dom0, path, {std::array{"n0", "n5", "n6", "r0"}[random() % 4]}), "OK");
    }
    for (int i = 0; i < 20; ++i) {
      std::string payload = zstrings({i == 0 ? "/" : random_path(), std::to_string(i)});
      if (random() % 2 == 0) payload += zstrings({std::to_string(random() % 3)});
      ASSERT_EQ(call(*watchers[random() % 3], wire::kWatch, payload), "OK");
    }
    const bool has_removals = round % 2 == 0;
    std::vector<transactions::FiredPath> fired;
    for (const std::string& path : paths) {
      fired.push_back({.path = path,
                       .removed = has_removals && random() % 3 == 0,
                       .children_first = round % 4 == 0,
                       .old_perms = {}});
    }
    std::ranges::shuffle(fired, random);

    const store::Tree& tree = server.head().tree();
    std::vector<Event> exact, within_budget, coalesced;
    daemon::Watches& watches = server.watches();
    watches.fire(fired, tree, tree, append_to(exact));
    EXPECT_THAT(
        watches.fire_within({.bytes = 1 << 20}, fired, tree, tree, append_to(within_budget)),
        IsEmpty());
    EXPECT_EQ(within_budget, exact);
    watches.fire_within({}, fired, tree, tree, append_to(coalesced));
    const auto ancestors = [](const std::vector<Event>& events) {
      std::map<const store::Watch*, std::string_view> by_watch;
      for (const auto& [watch, path] : events) {
        std::string_view& ancestor = by_watch.try_emplace(watch, path).first->second;
        ancestor = protocol::common_ancestor(ancestor, path);
      }
      return by_watch;
    };
    EXPECT_EQ(ancestors(coalesced), ancestors(exact));
    EXPECT_LE(coalesced.size(), ancestors(exact).size() * (has_removals ? 2 : 1));
  }
}

TEST_F(LargeCommit, G7_BudgetGoesToDom0AndTheAuthorBeforeCheaperGuests) {
  auto& cheap = with_watches(make_guest(6), 1);
  auto& costly = with_watches(make_guest(2), 2);
  with_watches(guest, 4);
  with_watches(dom0, 3);
  auto& single = make_guest(7);
  ASSERT_EQ(watch(single, "/shared/a", "t"), "OK");
  const std::vector<transactions::FiredPath> fired{{.path = "/shared/a", .old_perms = {}},
                                                   {.path = "/shared/b", .old_perms = {}}};
  // As the budget grows, each watcher stops being coalesced.
  std::vector<std::set<DomId>> coalesced;
  for (std::size_t bytes = 0; bytes < 2000; ++bytes) {
    std::set<DomId> domids;
    for (const auto& [watcher, result] :
         server.watches().fire_within({.bytes = bytes, .author = guest.id()}, fired, head.tree(),
                                      head.tree(), [](auto&&...) {})) {
      domids.insert(watcher->caller().domid);
      EXPECT_EQ(result.events, 2 * domains.session(watcher->id()).watches.size());
      EXPECT_EQ(result.max_per_watch, 2U);
    }
    if (coalesced.empty() || coalesced.back() != domids) coalesced.push_back(domids);
  }
  const DomId one = cheap.caller().domid, two = costly.caller().domid;
  EXPECT_EQ(
      coalesced,
      (std::vector<std::set<DomId>>{
          {0, 5, one, two}, {0, 5, two}, {5, one, two}, {5, two}, {5}, {one, two}, {two}, {}}));
}

}  // namespace
}  // namespace vxs::test
