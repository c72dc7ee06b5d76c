// Tests import_state() and finalise_offline_import(). IDs such as H8 in test names refer to
// docs/internals/conformance.md.

#include "store/migration/import_state.hh"

#include <gmock/gmock.h>

#include <array>

#include "store/migration/finalise_import.hh"
#include "tests/unit/store/migration/states.hh"

namespace vxs::store::migration::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

constexpr std::array kOwnedByDom0{wire::NodePerm{.domid = 0}};
constexpr std::array kOwnedByDom5{wire::NodePerm{.domid = 5}};

/// Returns a complete stream that contains `records`.
std::string make_stream(const std::vector<wire::Record>& records,
                        wire::Version version = wire::Version::k2) {
  std::string out;
  wire::StreamWriter writer(out, version);
  for (const auto& record : records) EXPECT_TRUE(writer.put(record));
  EXPECT_TRUE(writer.put(wire::End{}));
  return out;
}
wire::Connection ring(std::uint32_t id, DomId domid) {
  return {.id = id, .spec = wire::RingSpec{.domid = domid, .local_port = 10 + id}};
}
wire::Node node(std::string_view path, std::string_view value = "") {
  return {.perms = kOwnedByDom0, .path = path, .value = value};
}

std::string import_error(const std::vector<wire::Record>& records) {
  State state;
  const auto before = state.tree.state_hash();
  const auto imported = import_from(make_stream(records), state);
  EXPECT_FALSE(imported);
  EXPECT_EQ(state.tree.state_hash(), before);
  if (imported) return "";
  EXPECT_EQ(imported.error().record, records.size());
  return imported.error().message;
}
std::vector<std::string> import_notes(const std::vector<wire::Record>& records) {
  State state;
  const auto imported = import_from(make_stream(records), state);
  EXPECT_TRUE(imported) << imported.error().message;
  return imported ? imported->notes : std::vector<std::string>();
}

TEST(ImportTest, H8_RejectsRecordBeforeItsDependency) {
  EXPECT_THAT(import_error({ring(1, 5), wire::Watch{.connection = 2, .path = "/a"}}),
              HasSubstr("record 2, byte 48: watch refers to unknown connection 2"));
  EXPECT_THAT(import_error({node("/a/b")}), HasSubstr("node '/a/b' precedes its parent"));
  EXPECT_THAT(import_error({wire::Node{.connection = 3, .path = "/a"}}),
              HasSubstr("node refers to unknown connection 3"));
}

TEST(ImportTest, H8_RejectsDuplicateRecords) {
  EXPECT_THAT(import_error({wire::Global{}, wire::Global{}}), HasSubstr("duplicate GLOBAL_DATA"));
  EXPECT_THAT(import_error({ring(1, 5), ring(1, 6)}), HasSubstr("duplicate connection 1"));
  EXPECT_THAT(import_error({ring(1, 5), ring(2, 5)}), HasSubstr("duplicate ring for dom5"));
  EXPECT_THAT(import_error({wire::Domain{.domid = 5}, wire::Domain{.domid = 5}}),
              HasSubstr("duplicate domain record for dom5"));
}

TEST(ImportTest, H9_RejectsRingWithReservedDomid) {
  EXPECT_THAT(import_error({ring(1, kDomIdSelf)}), HasSubstr("invalid domid 32752"));
  EXPECT_THAT(import_error({wire::Connection{
                  .id = 1, .spec = wire::RingSpec{.domid = 5, .target = 0xffff}}}),
              HasSubstr("invalid target domid 65535"));
}

TEST(ImportTest, H8_SkipsWatchesThatOnlyStockDaemonsAccept) {
  const std::string too_long(4000, 'x');
  for (const std::string_view path : {"@a b", "@\xff", "@a//b", "@a/", "a/", too_long.c_str()}) {
    EXPECT_THAT(import_notes({ring(1, 5), wire::Watch{.connection = 1, .path = path, .token = "t"},
                              wire::Watch{.connection = 1, .path = "ok", .token = "t"}}),
                ElementsAre(testing::AllOf(testing::StartsWith("dom5: skipped a watch on '"),
                                           testing::SizeIs(testing::Lt(300)))))
        << path;
  }
}

TEST(ImportTest, H8_SkipsNodesThatTheTreeCannotHold) {
  EXPECT_THAT(
      import_notes({node("/a b"), node("/a b/c"), node("/d")}),
      ElementsAre("skipped node '/a b': invalid path", "skipped node '/a b/c': invalid path"));
  EXPECT_THAT(import_notes({node("/"), node("/"), node("/a"), node("/a")}),
              ElementsAre("skipped a duplicate of node '/'", "skipped a duplicate of node '/a'"));
  const std::string large = '/' + std::string(kMaxNameBytes + 1, 'x');
  EXPECT_THAT(import_notes({node(large), node(large + "/b"), node(large + "/b/c"), node("/d")}),
              ElementsAre(HasSubstr("xxx...' and its children: name or value too long")));
}

TEST(ImportTest, H8_ReportsSkippedRecords) {
  EXPECT_THAT(import_notes({ring(1, 5), wire::Transaction{.connection = 1, .id = 7},
                            wire::Node{.connection = 1, .path = "/node"}}),
              ElementsAre("discarded 1 open transaction"));
  EXPECT_THAT(import_notes({node("@test")}), ElementsAre("skipped unsupported special node @test"));
  EXPECT_THAT(import_notes({ring(1, 5), wire::Watch{.connection = 1, .path = "/a", .token = "t"},
                            wire::Watch{.connection = 1, .path = "/a", .token = "t"}}),
              ElementsAre("dom5: skipped a duplicate watch on /a"));
  EXPECT_THAT(import_notes({wire::Domain{.domid = kDomIdAny}}),
              ElementsAre(HasSubstr("skipped a domain record with reserved domid 32757")));
  EXPECT_THAT(
      import_notes({wire::Connection{.id = 1, .spec = wire::RingSpec{.domid = 5, .target = 6}}}),
      ElementsAre("dom5: cleared target dom6, which is not in the stream"));
}

TEST(ImportTest, H11_MissingWatchDepthIsUnlimitedAndReported) {
  // xenstored 4.22 writes 8 bytes of fixed fields before the strings, but counts 12 in the record
  // length.
  std::string stream = make_stream({ring(1, 5)});
  stream.resize(stream.size() - wire::kRecordHeaderBytes);
  stream += std::string("\x08\0\0\0\x18\0\0\0\x01\0\0\0\x05\0\x03\0/abc\0to\0", 24);
  wire::StreamWriter writer(stream, wire::Version::k2);
  stream.resize(stream.size() - wire::kStreamHeaderBytes);
  ASSERT_TRUE(writer.put(node("/")));
  ASSERT_TRUE(writer.put(wire::End{}));
  State state;
  const auto imported = import_from(stream, state);
  ASSERT_TRUE(imported) << imported.error().message;
  EXPECT_THAT(imported->notes, ElementsAre("dom5: the depth of the watch on /abc is "
                                           "missing from the stream; it fires at any depth"));
  const auto& watches = state.system.connections.at(1).watches;
  EXPECT_EQ(watches.find("/abc", "to")->depth, std::nullopt);
}

TEST(ImportTest, H10_IncarnationIsTheSequenceNumberOfTheImport) {
  State state;
  const std::array perms{wire::NodePerm{.domid = 5}, wire::NodePerm{.domid = 6},
                         wire::NodePerm{.domid = 7, .stale = true},
                         wire::NodePerm{.domid = kDomIdAny}};
  wire::Connection with_id = ring(1, 5);
  with_id.unique_id = 77;
  const auto imported = import_from(
      make_stream({with_id, wire::Node{.perms = perms, .path = "/a"}, wire::Domain{.domid = 6}}),
      state, 9);
  ASSERT_TRUE(imported);
  const auto entries = state.tree.find("/a")->perms()->entries();
  EXPECT_EQ(entries[0].incarnation, 9U);
  EXPECT_EQ(entries[1].incarnation, 9U);
  EXPECT_EQ(entries[2].incarnation, kIncarnationStale);
  EXPECT_EQ(entries[3].incarnation, 0U);
  EXPECT_EQ(state.tree.find("/a")->generation(), 9U);
  EXPECT_EQ(state.tree.root().generation(), 9U);
  EXPECT_EQ(state.system.domains.at(5).unique_id, 77U);
  EXPECT_FALSE(state.system.domains.at(6).introduced);
  EXPECT_FALSE(state.system.domains.contains(7));
}

// If a domain's ring follows permissions that refer to the domain, both must get the same
// incarnation.
TEST(ImportTest, H10_IncarnationIsConsistentInAnyRecordOrder) {
  State state;
  wire::Connection late_ring = ring(1, 5);
  late_ring.unique_id = 77;
  ASSERT_TRUE(import_from(make_stream({wire::Node{.perms = kOwnedByDom5, .path = "/a"}, late_ring}),
                          state));
  EXPECT_EQ(state.tree.find("/a")->perms()->entries()[0].incarnation,
            state.system.domains.at(5).incarnation);
}

// Regression test: a guest listed thousands of nonexistent domains in its permissions. The daemon
// cleaned up each one separately before it began to serve requests.
TEST(ImportTest, Bug_H10_DomainListedOnlyInGuestPermissionsIsNotCreated) {
  State state;
  std::vector<wire::NodePerm> perms{{.domid = 5}};
  for (DomId domid = 6; domid < 1000; ++domid) perms.push_back({.domid = domid});
  const auto imported =
      import_state(make_stream({ring(1, 5), wire::Node{.perms = perms, .path = "/a"}, node("/b")}),
                   {.seq = 9, .live_domains = {5, 8}}, state.perms, state.tree);
  ASSERT_TRUE(imported) << imported.error().message;
  std::vector<DomId> known;
  for (const auto& [domid, domain] : imported->system.domains) known.push_back(domid);
  EXPECT_THAT(known, ElementsAre(5, 8));
  const auto entries = state.tree.find("/a")->perms()->entries();
  EXPECT_EQ(entries[3].domid, 8U);
  EXPECT_EQ(entries[3].incarnation, imported->system.domains.at(8).incarnation);
}

// If kIncarnationStale became the domain's incarnation, every stale entry would match the domain.
TEST(ImportTest, XSA417_UniqueIdCannotValidateStalePermissions) {
  State state;
  wire::Connection hostile = ring(1, 5);
  hostile.unique_id = kIncarnationStale;
  const std::array perms{wire::NodePerm{.domid = 0}, wire::NodePerm{.domid = 5, .stale = true}};
  ASSERT_TRUE(import_from(make_stream({hostile, wire::Node{.perms = perms, .path = "/a"}}), state));
  EXPECT_NE(state.tree.find("/a")->perms()->entries()[1].incarnation,
            state.system.domains.at(5).incarnation);
}

/// Returns the records for domain 5 with all the nodes that the toolstack writes. Tests modify
/// individual records.
std::vector<wire::Record> complete_domain() {
  return {ring(1, 5),
          wire::Watch{.connection = 1, .path = "device", .token = "t"},
          node("/local"),
          node("/local/domain"),
          node("/local/domain/5"),
          node("/local/domain/5/vm", "/vm/01234567-89ab-cdef-0123-456789abcdef"),
          node("/local/domain/5/store"),
          node("/local/domain/5/store/port", "17"),
          node("/local/domain/5/store/ring-ref", "1044476")};
}
ImportResult import_offline(const std::vector<wire::Record>& records) {
  State state;
  auto imported = import_from(make_stream(records), state);
  EXPECT_TRUE(imported);
  if (!imported) return {};
  finalise_offline_import(state.tree, {}, *imported);
  return std::move(*imported);
}

TEST(OfflineTest, H12_MissingDomainDetailsAreReadFromNodes) {
  const ImportResult imported = import_offline(complete_domain());
  EXPECT_THAT(imported.notes, ElementsAre());
  const auto& domain = imported.system.domains.at(5);
  EXPECT_THAT(domain.handle, ElementsAre(0x01, 0x23, 0x45, 0x67, 0x89, 0xab, 0xcd, 0xef, 0x01, 0x23,
                                         0x45, 0x67, 0x89, 0xab, 0xcd, 0xef));
  EXPECT_EQ(domain.remote_port, 17U);
  EXPECT_EQ(domain.gfn, 1044476U);
  EXPECT_TRUE(domain.introduced);
  EXPECT_EQ(imported.watches, 1U);
}

TEST(OfflineTest, H12_RingWithUnknownPortMustBeReintroduced) {
  for (const char* port : {"", "0", "x", "17x", "-1", "99999999999"}) {
    auto records = complete_domain();
    std::get<wire::Node>(records[7]).value = port;
    const ImportResult imported = import_offline(records);
    EXPECT_THAT(imported.notes,
                ElementsAre(HasSubstr("dom5: cannot find the ring's event channel")))
        << port;
    EXPECT_FALSE(imported.system.domains.at(5).introduced);
    EXPECT_TRUE(imported.system.connections.empty());
    EXPECT_TRUE(imported.connections.empty());
    EXPECT_EQ(imported.watches, 0U);
  }
}

TEST(OfflineTest, IgnoresMalformedHandle) {
  for (const char* vm :
       {"", "/vm/", "/vm/01234567-89ab-cdef-0123-456789abcde",
        "/vm/0123456789abcdef0123456789abcdef", "/vm/x1234567-89ab-cdef-0123-456789abcdef"}) {
    auto records = complete_domain();
    std::get<wire::Node>(records[5]).value = vm;
    const ImportResult imported = import_offline(records);
    EXPECT_THAT(imported.notes, ElementsAre(HasSubstr("dom5: cannot identify the domain"))) << vm;
    EXPECT_THAT(imported.system.domains.at(5).handle, testing::Each(0));
  }
}

TEST(OfflineTest, H9_UniqueIdDoesNotReplaceHandle) {
  auto records = complete_domain();
  std::get<wire::Connection>(records[0]).unique_id = 77;
  EXPECT_THAT(import_offline(records).notes, testing::IsEmpty());
  std::get<wire::Node>(records[5]).value = "";
  EXPECT_THAT(import_offline(records).notes,
              ElementsAre(HasSubstr("as destroyed, unless Xen reports unique domain IDs")));
}

TEST(OfflineTest, H9_RingWithInFlightDataIsDisabled) {
  auto records = complete_domain();
  std::get<wire::Connection>(records[0]).input = "half a request";
  const ImportResult imported = import_offline(records);
  EXPECT_THAT(imported.notes, ElementsAre(HasSubstr("dom5: requests or replies")));
  EXPECT_TRUE(imported.system.connections.at(1).ring_disabled);
  EXPECT_TRUE(imported.system.connections.at(1).watches.empty());
}

TEST(OfflineTest, DropsSocketsAndTheirWatches) {
  auto records = complete_domain();
  records.push_back(wire::Connection{.id = 2, .spec = wire::SocketSpec{.fd = 3}});
  records.push_back(wire::Watch{.connection = 2, .path = "/a", .token = "t"});
  const ImportResult imported = import_offline(records);
  EXPECT_THAT(imported.notes, ElementsAre("dropped 1 socket connection"));
  EXPECT_EQ(imported.connections.size(), 1U);
  EXPECT_EQ(imported.system.connections.size(), 1U);
}

}  // namespace
}  // namespace vxs::store::migration::test
