// Property tests that export a random state to a stream and import it again. IDs such as H8 in test
// names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <set>

#include "tests/unit/store/migration/states.hh"

namespace vxs::store::migration::test {
namespace {

bool random_bool() { return *rc::gen::arbitrary<bool>(); }
template <typename Number>
Number random_below(Number bound) {
  return *rc::gen::inRange<Number>(0, bound);
}

/// A random state that a version 2 stream can represent completely.
class RandomState {
 public:
  RandomState() {
    add_domains();
    add_sockets();
    add_nodes();
    if (random_bool()) state.system.global_quotas["nodes"] = random_below(5000U);
  }

  State state;
  std::vector<LiveConnection> connections;

 private:
  void add_domains() {
    for (DomId domid = 0; domid < 7; ++domid) {
      if (domid != 0 && random_bool()) continue;
      auto& domain = state.system.domains[domid];
      if (domid == 0 || random_bool()) {
        domain.introduced = true;
        domain.unique_id = random_bool() ? *rc::gen::positive<std::uint64_t>() : 0;
        LiveConnection live;
        live.ring = domid;
        live.local_port = *rc::gen::arbitrary<std::uint32_t>();
        domain.connection = connect(std::move(live), domid);
      }
      if (domid != 0) domain.incarnation = 1;
      if (random_bool()) domain.features = random_below(kOfferedFeatures);
      if (random_bool()) domain.quotas["nodes"] = random_below(5000U);
      if (random_bool()) domain.quotas["soft-memory"] = 0;
    }
    for (auto& [domid, domain] : state.system.domains) {
      const DomId target = random_below<DomId>(7);
      const bool can_have_target =
          domid != 0 && domain.introduced && state.system.domains.contains(target);
      if (can_have_target && random_bool()) domain.target = target;
    }
  }
  void add_sockets() {
    for (int i = random_below(3); i > 0; --i) {
      LiveConnection live;
      live.fd = random_below(1000);
      connect(std::move(live), 0);
    }
  }
  ConnectionId connect(LiveConnection live, DomId domid) {
    live.id = connections.size() + 1;
    if (random_bool()) live.input = "part of a request";
    if (random_bool()) live.output = "the rest of a reply";
    live.partial = static_cast<std::uint16_t>(random_below(live.output.size() + 1));
    const std::string base = "/local/domain/" + std::to_string(domid) + "/";
    SystemState::ConnectionState session;
    for (int i = random_below(4); i > 0; --i) {
      NewWatch watch{
          .connection = live.id, .relative = random_bool(), .number = session.next_watch};
      if (random_bool()) watch.depth = random_below(5U);
      std::string path = random_bool() ? "@releaseDomain" : "/w" + std::to_string(random_below(3));
      if (watch.relative) path = base + "w" + std::to_string(random_below(3));
      const std::string token(random_below(3U), 't');
      watch.path = path;
      watch.token = token;
      if (session.watches.add(watch)) ++session.next_watch;
    }
    if (!session.watches.empty()) state.system.connections[live.id] = session;
    connections.push_back(std::move(live));
    return connections.back().id;
  }
  std::vector<PermEntry> entries(DomId owner) {
    std::vector<PermEntry> list{entry(owner)};
    for (int i = random_below(3); i > 0; --i) {
      const auto it =
          std::next(state.system.domains.begin(),
                    static_cast<std::ptrdiff_t>(random_below(state.system.domains.size())));
      list.push_back(entry(it->first));
      if (random_bool()) list.back() = {.domid = kDomIdAny, .access = Access::kRead};
      if (random_bool())
        list.back() = {.domid = random_below<DomId>(9), .incarnation = kIncarnationStale};
    }
    return list;
  }
  PermEntry entry(DomId domid) {
    return {.domid = domid,
            .access = static_cast<Access>(random_below(4)),
            .incarnation = state.system.domains[domid].incarnation};
  }
  void add_nodes() {
    state.add_node("/", random_bool() ? "root" : "", entries(0));
    std::vector<std::string> paths{""};
    // Give each domain a node, because the stream omits a domain that nothing refers to.
    for (const auto& [domid, domain] : state.system.domains) {
      paths.push_back("/" + std::to_string(domid));
      state.add_node(paths.back(), "", entries(domid));
    }
    for (int i = random_below(30); i > 0; --i) {
      const std::string parent = paths[random_below(paths.size())];
      paths.push_back(parent + "/n" + std::to_string(i));
      state.add_node(paths.back(), std::string(random_below(20U), static_cast<char>(i)),
                     entries(0));
    }
    state.add_node("@releaseDomain", "", entries(0));
    state.add_node("@introduceDomain", "", entries(0));
  }
};

RC_GTEST_PROP(StateStream, H8_Version2PreservesAllState, ()) {
  const RandomState original;
  std::string stream;
  const auto exported = export_to(stream, original.state, original.connections, wire::Version::k2);
  RC_ASSERT(exported.has_value());
  RC_ASSERT(exported->losses.empty());
  State restored;
  const auto imported = import_from(stream, restored);
  if (!imported) RC_FAIL(imported.error().message);
  RC_ASSERT(imported->notes.empty());
  RC_ASSERT(imported->connections == original.connections);
  RC_ASSERT(restored.system == original.state.system);
  RC_ASSERT(restored.tree.state_hash() == original.state.tree.state_hash());
  RC_ASSERT(imported->nodes == exported->nodes);
  RC_ASSERT(imported->watches == exported->watches);
}

RC_GTEST_PROP(StateStream, H8_Version1ReportsEveryLoss, ()) {
  const RandomState original;
  std::string stream;
  const auto exported = export_to(stream, original.state, original.connections, wire::Version::k1);
  RC_ASSERT(exported.has_value());
  // Remove the reported losses from the expected state. Quotas stay: they are still written, for
  // importers that can read them.
  SystemState expected = original.state.system;
  for (const Loss& loss : exported->losses) {
    switch (loss.kind) {
      case Loss::Kind::kWatchDepth: {
        auto& watches = expected.connections.at(loss.connection).watches;
        const Watch& old = *watches.find(loss.name, loss.token);
        RC_ASSERT(old.depth == loss.number);
        const NewWatch watch{.connection = old.connection,
                             .path = loss.name,
                             .token = loss.token,
                             .relative = old.relative(),
                             .number = old.number};
        RC_ASSERT(watches.remove(loss.name, loss.token));
        RC_ASSERT(watches.add(watch));
        break;
      }
      case Loss::Kind::kFeatures:
        RC_ASSERT(expected.domains.at(*loss.domid).features == loss.number);
        expected.domains.at(*loss.domid).features.reset();
        break;
      case Loss::Kind::kDomainQuota:
        RC_ASSERT(expected.domains.at(*loss.domid).quotas.at(loss.name) == loss.number);
        break;
      case Loss::Kind::kGlobalQuota:
        RC_ASSERT(expected.global_quotas.at(loss.name) == loss.number);
        break;
      default:
        RC_FAIL(describe(loss));
    }
  }
  State restored;
  const auto imported = import_from(stream, restored);
  if (!imported) RC_FAIL(imported.error().message);
  RC_ASSERT(imported->connections == original.connections);
  RC_ASSERT(restored.system == expected);
  RC_ASSERT(restored.tree.state_hash() == original.state.tree.state_hash());
}

RC_GTEST_PROP(StateStream, H8_CorruptStreamLeavesTreeUnchangedOrConsistent, ()) {
  const RandomState original;
  std::string stream;
  RC_ASSERT(export_to(stream, original.state, original.connections, wire::Version::k2).has_value());
  for (int i = random_below(4); i >= 0; --i)
    stream[random_below(stream.size())] = *rc::gen::arbitrary<char>();
  State restored;
  const auto before = restored.tree.state_hash();
  const auto imported = import_from(stream, restored);
  if (imported) {
    std::uint64_t nodes = 0;
    restored.tree.walk([&nodes](std::string_view, const Node&) { return ++nodes != 0; });
    RC_ASSERT(nodes == restored.tree.node_count());
    return;
  }
  RC_ASSERT(restored.tree.state_hash() == before);
  RC_ASSERT(imported.error().offset <= stream.size());
}

}  // namespace
}  // namespace vxs::store::migration::test
