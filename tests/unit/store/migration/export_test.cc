// Tests export_state(). IDs such as H8 in test names refer to docs/internals/conformance.md.

#include "store/migration/export_state.hh"

#include <gmock/gmock.h>

#include "store/migration/stream/stream_reader.hh"
#include "tests/unit/store/migration/states.hh"

namespace vxs::store::migration::test {
namespace {

using testing::ElementsAre;

/// Returns a label for each record in the stream, in order: the path for a node or watch, and
/// otherwise the record type.
std::vector<std::string> record_labels(const std::string& stream) {
  std::vector<std::string> names;
  auto reader = wire::StreamReader::open(stream);
  while (reader) {
    const auto record = reader->next();
    if (!record) break;
    if (const auto* node = std::get_if<wire::Node>(&*record)) names.emplace_back(node->path);
    if (std::holds_alternative<wire::Connection>(*record)) names.emplace_back("connection");
    if (const auto* watch = std::get_if<wire::Watch>(&*record)) names.emplace_back(watch->path);
    if (std::holds_alternative<wire::Global>(*record)) names.emplace_back("global");
    if (std::holds_alternative<wire::GlobalQuota>(*record)) names.emplace_back("quota");
    if (std::holds_alternative<wire::Domain>(*record)) names.emplace_back("domain");
    if (std::holds_alternative<wire::End>(*record)) return names;
  }
  ADD_FAILURE() << "incomplete stream";
  return names;
}

void add_ring(State& state, DomId domid, ConnectionId id) {
  auto& domain = state.system.domains[domid];
  domain.incarnation = domid;
  domain.introduced = true;
  domain.connection = id;
}

TEST(ExportTest, H8_RecordOrderMatchesStockDaemon) {
  State state;
  add_ring(state, 5, 3);
  auto& watches = state.system.connections[3].watches;
  watches.add({.connection = 3,
               .path = "/local/domain/5/device",
               .token = "t",
               .depth = {},
               .relative = true,
               .number = 1});
  watches.add({.connection = 3, .path = "/z", .token = "t"});
  state.system.global_quotas["nodes"] = 7;
  state.add_node("/b", "", {{.domid = 5, .incarnation = 5}});
  state.add_node("/b/c", "", {{.domid = 0}});
  state.add_node("/a", "", {{.domid = 0}});
  std::string stream;
  ASSERT_TRUE(export_to(stream, state, rings_from_state(state.system), wire::Version::k2));
  EXPECT_THAT(record_labels(stream),
              ElementsAre("global", "quota", "connection", "connection", "/z", "device", "/", "/b",
                          "/b/c", "/a", "@releaseDomain", "@introduceDomain", "domain"));
}

TEST(ExportTest, H9_ControlDomainRingIsExportedOnceAndFirst) {
  State state;
  std::string without_ring;
  ASSERT_TRUE(export_to(without_ring, state, {}, wire::Version::k1));
  EXPECT_THAT(record_labels(without_ring),
              ElementsAre("global", "connection", "/", "@releaseDomain", "@introduceDomain"));
  add_ring(state, 0, 1);
  state.system.domains[0].incarnation = 0;
  std::string with_ring;
  ASSERT_TRUE(export_to(with_ring, state, rings_from_state(state.system), wire::Version::k1));
  EXPECT_THAT(record_labels(with_ring), ElementsAre("global", "connection", "/", "@releaseDomain",
                                                    "@introduceDomain", "domain"));
}

TEST(ExportTest, H10_C16_OmitsDeadEntriesAndMarksStaleOnes) {
  State state;
  state.system.domains[5].incarnation = 8;
  state.add_node("/a", "",
                 {{.domid = 5, .access = Access::kRead, .incarnation = 8},
                  {.domid = 5, .access = Access::kRead, .incarnation = 7},
                  {.domid = 6, .access = Access::kRead, .incarnation = 3},
                  {.domid = 7, .access = Access::kRead, .incarnation = kIncarnationStale},
                  {.domid = 9, .access = Access::kRead, .incarnation = 0},
                  {.domid = kDomIdAny, .access = Access::kRead},
                  {.domid = kDomIdAny, .access = Access::kRead, .incarnation = kIncarnationStale}});
  std::string stream;
  ASSERT_TRUE(export_to(stream, state, {}, wire::Version::k2));
  std::vector<bool> stale;
  auto reader = wire::StreamReader::open(stream);
  ASSERT_TRUE(reader);
  for (;;) {
    const auto record = reader->next();
    ASSERT_TRUE(record);
    if (std::holds_alternative<wire::End>(*record)) break;
    const auto* node = std::get_if<wire::Node>(&*record);
    if (node == nullptr || node->path != "/a") continue;
    for (const auto& perm : node->perms) stale.push_back(perm.stale);
  }
  EXPECT_THAT(stale, ElementsAre(false, true, false, false, true));
}

TEST(ExportTest, H10_ReusedDomidDoesNotInheritTheNodesOfADeadOwner) {
  for (const Incarnation dead : {Incarnation{4}, kIncarnationStale}) {
    State state;
    add_ring(state, 5, 3);
    state.add_node("/a", "", {{.domid = 5, .access = Access::kWrite, .incarnation = dead}});
    std::string stream;
    ASSERT_TRUE(export_to(stream, state, rings_from_state(state.system), wire::Version::k1));
    State imported;
    ASSERT_TRUE(import_from(stream, imported));
    EXPECT_EQ(imported.tree.find("/a")->perms()->entries()[0],
              (PermEntry{.domid = 0, .access = Access::kWrite}));
  }
}

// C xenstored exits if it reads a domain record for a domain that has no ring and owns no node.
TEST(ExportTest, H10_UnreferencedDomainIsReportedAsLost) {
  State state;
  state.system.domains[5].quotas["nodes"] = 7;
  state.system.domains[6];
  std::string stream;
  const auto exported = export_to(stream, state, {}, wire::Version::k2);
  ASSERT_TRUE(exported);
  ASSERT_EQ(exported->losses.size(), 1U);
  EXPECT_EQ(
      describe(exported->losses[0]),
      "dom5: feature and quota settings are lost because the domain has no ring and owns no nodes");
  EXPECT_EQ(exported->domains, 0U);
}

TEST(ExportTest, WatchesOfOmittedConnectionsAreReportedAsLost) {
  State state;
  state.system.connections[9].watches.add({.connection = 9, .path = "/a\n", .token = "t"});
  std::string stream;
  const auto exported = export_to(stream, state, {}, wire::Version::k2);
  ASSERT_TRUE(exported);
  ASSERT_EQ(exported->losses.size(), 1U);
  EXPECT_EQ(describe(exported->losses[0]),
            "connection 9: the watch on /a\\n (token t) is lost with its connection");
}

TEST(ExportTest, Bug_GuestWatchesBeyondPathMaxAreReportedAsLost) {
  State state;
  for (const DomId domid : {DomId{0}, DomId{5}}) {
    const ConnectionId id = domid + 1U;
    add_ring(state, domid, id);
    for (const char* path : {"/local/domain/5/1234", "/1234"})
      state.system.connections[id].watches.add({.connection = id, .path = path, .token = "t"});
  }
  const auto exported =
      export_state(state.tree, state.system, rings_from_state(state.system), {.path_max = 4});
  ASSERT_TRUE(exported);
  EXPECT_EQ(exported->watches, 3U);
  ASSERT_EQ(exported->losses.size(), 1U);
  EXPECT_EQ(describe(exported->losses[0]),
            "dom5, connection 6: the watch on /1234 (token t) exceeds the path-max quota (4)");
}

TEST(ExportTest, H10_OversizedValueFailsExport) {
  State state;
  state.add_node("/a", std::string(65536, 'x'), {{.domid = 0}});
  std::string stream;
  const auto exported = export_to(stream, state, {}, wire::Version::k2);
  ASSERT_FALSE(exported);
  EXPECT_EQ(exported.error().message, "/a does not fit in a state stream record");
}

}  // namespace
}  // namespace vxs::store::migration::test
