// Tests SystemState. IDs such as D10 in test names refer to docs/internals/conformance.md.

#include "store/state/system_state.hh"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "store/journal/format/record_codec.hh"
#include "tests/support/store/state_changes.hh"

namespace vxs::store::test {
namespace {

/// A naive reference implementation of SystemState that uses linear searches.
struct Model {
  struct Watch {
    ConnectionId connection;
    std::string path;
    std::string token;
    std::optional<std::uint32_t> depth;
    bool relative;
  };
  std::vector<Watch> watches;  ///< in order of registration
  std::set<ConnectionId> disabled_rings;
  std::vector<DomainDiscovered> domains;
  std::vector<DomainIntroduced> rings;
  std::map<DomId, bool> shutdown;
  std::map<DomId, DomId> target;
  std::map<DomId, std::uint32_t> features;
  std::map<std::pair<int, std::string>, std::uint32_t> quotas;  ///< domid -1 means a global quota

  void drop(ConnectionId connection) {
    std::erase_if(watches, [=](const Watch& w) { return w.connection == connection; });
    disabled_rings.erase(connection);
  }
  void operator()(const WatchAdded& c) {
    watches.push_back(
        {c.connection, std::string(c.path), std::string(c.token), c.depth, c.relative});
  }
  void operator()(const WatchRemoved& c) {
    std::erase_if(watches, [&](const Watch& w) {
      return w.connection == c.connection && w.path == c.path && w.token == c.token;
    });
  }
  void operator()(const ConnectionReset& c) {
    drop(c.connection);
    if (c.ring_disabled) disabled_rings.insert(c.connection);
  }
  void operator()(const DomainDiscovered& c) { domains.push_back(c); }
  void operator()(const DomainIntroduced& c) {
    std::erase_if(rings, [&](const auto& r) { return r.domid == c.domid; });
    rings.push_back(c);
  }
  void operator()(const DomainRemoved& c) {
    for (const auto& ring : rings) {
      if (ring.domid == c.domid) drop(ring.connection);
    }
    std::erase_if(rings, [&](const auto& r) { return r.domid == c.domid; });
    std::erase_if(domains, [&](const auto& k) { return k.domid == c.domid; });
    std::erase_if(quotas, [&](const auto& q) { return q.first.first == int{c.domid}; });
    shutdown.erase(c.domid);
    target.erase(c.domid);
    features.erase(c.domid);
  }
  void operator()(const DomainShutdown& c) { shutdown[c.domid] = c.seen; }
  void operator()(const DomainTarget& c) { target[c.domid] = c.target; }
  void operator()(const DomainFeatures& c) { features[c.domid] = c.features; }
  void operator()(const RequestRefused&) {}
  void operator()(const QuotaSet& c) {
    const std::pair key{c.domid ? int{*c.domid} : -1, std::string(c.name)};
    if (c.configured) {
      quotas.erase(key);
    } else {
      quotas[key] = c.value;
    }
  }
};

void expect_same_watches(const Model& model, const SystemState& state) {
  // A connection has an entry only if it has watches or its ring is disabled.
  std::set<ConnectionId> expected = model.disabled_rings;
  for (const auto& watch : model.watches) expected.insert(watch.connection);
  std::set<ConnectionId> found;
  for (const auto& [id, connection] : state.connections) {
    found.insert(id);
    EXPECT_EQ(connection.ring_disabled, model.disabled_rings.contains(id));
    using Row =
        std::tuple<std::uint64_t, std::string, std::string, std::optional<std::uint32_t>, bool>;
    std::vector<Row> rows;
    for (const auto& watch : connection.watches) {
      EXPECT_EQ(watch->connection, id);
      rows.emplace_back(watch->number, watch->path(), watch->token(), watch->depth,
                        watch->relative());
      EXPECT_LT(watch->number, connection.next_watch);
    }
    std::sort(rows.begin(), rows.end());
    std::size_t index = 0;
    for (const auto& watch : model.watches) {
      if (watch.connection != id) continue;
      ASSERT_LT(index, rows.size());
      EXPECT_EQ(rows[index], Row(std::get<0>(rows[index]), watch.path, watch.token, watch.depth,
                                 watch.relative));
      ++index;
    }
    EXPECT_EQ(index, rows.size());
  }
  EXPECT_EQ(found, expected);
}

void expect_same_domains(const Model& model, const SystemState& state) {
  ASSERT_EQ(state.domains.size(), model.domains.size());
  std::map<std::pair<int, std::string>, std::uint32_t> quotas;
  for (const auto& [name, value] : state.global_quotas) quotas[{-1, name}] = value;
  for (const auto& known : model.domains) {
    const auto& domain = state.domains.at(known.domid);
    EXPECT_EQ(domain.incarnation, known.incarnation);
    EXPECT_EQ(domain.handle, known.handle);
    EXPECT_EQ(domain.unique_id, known.unique_id);
    const auto ring = std::find_if(model.rings.begin(), model.rings.end(),
                                   [&](const auto& r) { return r.domid == known.domid; });
    ASSERT_EQ(domain.introduced, ring != model.rings.end());
    if (domain.introduced) {
      EXPECT_EQ(domain.connection, ring->connection);
      EXPECT_EQ(domain.gfn, ring->gfn);
      EXPECT_EQ(domain.remote_port, ring->remote_port);
    }
    const auto shutdown = model.shutdown.find(known.domid);
    EXPECT_EQ(domain.shutdown_seen, shutdown != model.shutdown.end() && shutdown->second);
    const auto target = model.target.find(known.domid);
    EXPECT_EQ(domain.target, target == model.target.end() ? kDomIdInvalid : target->second);
    const auto features = model.features.find(known.domid);
    EXPECT_EQ(domain.features.has_value(), features != model.features.end());
    if (domain.features) {
      EXPECT_EQ(*domain.features, features->second);
    }
    for (const auto& [name, value] : domain.quotas) quotas[{known.domid, name}] = value;
  }
  EXPECT_EQ(quotas, model.quotas);
}

TEST(SystemState, MatchesModelAfterEncodeDecodeAndApply) {
  PermTable perms;
  RecordEncoder encoder;
  RecordDecoder decoder(perms);
  OwnedStateChange generated;
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    std::mt19937_64 random(seed);
    SystemState state;
    Model model;
    for (Seq seq = 1; seq <= 300; ++seq) {
      make_valid_change(random, state, generated);
      const StateRecord record{seq, 5, generated.change};
      std::size_t size = 0;
      ASSERT_TRUE(encoder.measure(record, size));
      std::string bytes(size, '\0');
      encoder.write(bytes.data());
      const auto type = static_cast<std::uint16_t>(RecordEncoder::type_of(record));
      const auto decoded = decoder.decode(seq, type, bytes);
      ASSERT_TRUE(decoded.has_value());
      ASSERT_TRUE(state.apply(std::get<StateRecord>(**decoded).change));
      std::visit(model, generated.change);
      expect_same_watches(model, state);
      expect_same_domains(model, state);
      ASSERT_FALSE(::testing::Test::HasFailure()) << "seed " << seed << ", change " << seq;
    }
  }
}

class SystemStateRules : public ::testing::Test {
 protected:
  SystemStateRules() {
    apply(DomainDiscovered{7, 3, {1, 2}, 99});
    apply(DomainIntroduced{7, 3, 40, 0xfeffd, 4});
    apply(WatchAdded{40, "/a", "t", {}, false});
    apply(WatchAdded{40, "/b", "t", 1, true});
  }
  void apply(const StateChange& change) { ASSERT_TRUE(state.apply(change)); }
  void expect_rejected(const StateChange& change) {
    const SystemState before = state;
    EXPECT_FALSE(state.apply(change));
    EXPECT_EQ(state, before);
  }
  SystemState state;
};

TEST_F(SystemStateRules, RejectsInvalidChangesWithoutSideEffects) {
  expect_rejected(WatchAdded{40, "/a", "t", 2, true});
  expect_rejected(WatchRemoved{40, "/a", "other"});
  expect_rejected(WatchRemoved{41, "/a", "t"});
  expect_rejected(DomainIntroduced{7, 3, 41, 0, 0});
  expect_rejected(DomainIntroduced{7, 4, 40, 0, 0});
  expect_rejected(DomainIntroduced{8, 3, 42, 0, 0});
  expect_rejected(DomainRemoved{8});
  expect_rejected(DomainShutdown{8, true});
  expect_rejected(DomainTarget{8, 7});
  expect_rejected(DomainFeatures{8, 1});
  expect_rejected(QuotaSet{8, "nodes", 1});
}

TEST_F(SystemStateRules, RemovingDomainRemovesItsConnectionAndWatches) {
  apply(WatchAdded{1, "/a", "t", {}, false});
  apply(QuotaSet{7, "nodes", 5});
  apply(DomainRemoved{7});
  EXPECT_TRUE(state.domains.empty());
  EXPECT_EQ(state.connections.size(), 1U);
  EXPECT_TRUE(state.connections.contains(1));
}

// Regression test: without Xen, the daemon removed a domain even though the journal had rejected
// its DomainRemoved record. When the domid was used again, the next recovery reported the new
// DomainDiscovered record as damage.
TEST_F(SystemStateRules, Bug_AcceptsNewInstanceWithoutPrecedingDomainRemoved) {
  apply(QuotaSet{7, "nodes", 5});
  apply(DomainDiscovered{7, 0, {}, 0});
  EXPECT_EQ(state.domains.at(7), SystemState::DomainState{});
  EXPECT_TRUE(state.connections.empty());
  apply(DomainDiscovered{7, 0, {3}, 0});  // repeating the same instance preserves its state
  apply(QuotaSet{7, "nodes", 6});
  apply(DomainDiscovered{7, 0, {3}, 0});
  EXPECT_EQ(state.domains.at(7).quotas.at("nodes"), 6U);
}

TEST_F(SystemStateRules, QuotaResetToConfiguredValueIsRemoved) {
  const SystemState before = state;
  apply(QuotaSet{{}, "nodes", 5});
  apply(QuotaSet{7, "nodes", 6});
  apply(QuotaSet{{}, "nodes", 8, true});
  EXPECT_TRUE(state.global_quotas.empty());
  EXPECT_EQ(state.domains.at(7).quotas.at("nodes"), 6U)
      << "the per-domain quota should be unaffected";
  apply(QuotaSet{7, "nodes", 8, true});
  EXPECT_EQ(state, before);
  apply(QuotaSet{{}, "nodes", 9, true});  // resets a quota that was never set
  EXPECT_EQ(state, before);
}

TEST_F(SystemStateRules, ResetDropsWatchesAndDisablesOrEnablesRing) {
  apply(ConnectionReset{40, true});
  EXPECT_TRUE(state.connections.at(40).ring_disabled);
  EXPECT_TRUE(state.connections.at(40).watches.empty());
  EXPECT_TRUE(state.domains.at(7).introduced);
  apply(ConnectionReset{40, false});
  EXPECT_FALSE(state.connections.contains(40));
}

TEST_F(SystemStateRules, ReintroductionKeepsDomainAndUpdatesRing) {
  apply(DomainFeatures{7, 2});
  apply(DomainIntroduced{7, 3, 40, 0x1234, 9});
  const auto& domain = state.domains.at(7);
  EXPECT_EQ(domain.gfn, 0x1234U);
  EXPECT_EQ(domain.remote_port, 9U);
  EXPECT_EQ(domain.features, 2U);
  EXPECT_EQ(domain.unique_id, 99U);
  EXPECT_EQ(state.connections.at(40).watches.size(), 2U);
}

TEST_F(SystemStateRules, WatchesKeepRegistrationOrder_D10) {
  apply(WatchRemoved{40, "/a", "t"});
  apply(WatchAdded{40, "/a", "t", {}, false});
  const auto& watches = state.connections.at(40).watches;
  EXPECT_LT(watches.find("/b", "t")->number, watches.find("/a", "t")->number);
}

// The checkpoint thread reads a copy while requests continue to modify the original.
TEST(SystemState, CopyIsIsolatedAndWatchAddressesAreStable) {
  OwnedStateChange generated;
  std::mt19937_64 random(7);
  SystemState state;
  for (int round = 0; round < 100; ++round) {
    for (int i = 0; i < 30; ++i) {
      make_valid_change(random, state, generated);
      ASSERT_TRUE(state.apply(generated.change));
    }
    const auto contents = [](const Watch& watch) {
      return std::tuple(watch.connection, std::string(watch.path()), std::string(watch.token()),
                        watch.depth, watch.relative(), watch.number);
    };
    std::map<const Watch*, decltype(contents(std::declval<const Watch&>()))> before;
    for (const auto& [id, session] : state.connections) {
      for (const auto& watch : session.watches) before.emplace(watch, contents(*watch));
    }
    const SystemState copy = state;
    const std::uint64_t hash = state_hash(state);
    for (int i = 0; i < 30; ++i) {
      make_valid_change(random, state, generated);
      ASSERT_TRUE(state.apply(generated.change));
    }
    EXPECT_EQ(state_hash(copy), hash);
    std::size_t found = 0;
    for (const auto& [id, session] : copy.connections) {
      for (const auto& watch : session.watches)
        found += before.at(watch) == contents(*watch) ? 1U : 0U;
    }
    EXPECT_EQ(found, before.size());
  }
}

}  // namespace
}  // namespace vxs::store::test
