#include "store/journal/format/record_codec.hh"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "record.pb.h"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

std::vector<protocol::PermEntry> entries_of(const PermRef& ref) {
  return {ref->entries().begin(), ref->entries().end()};
}

void expect_same(const pb::Origin& a, const Origin& b) {
  EXPECT_EQ(a.domid(), b.domid);
  EXPECT_EQ(a.incarnation(), b.incarnation);
  EXPECT_EQ(a.connection(), b.connection);
  EXPECT_EQ(a.pid(), b.pid);
  EXPECT_EQ(a.uid(), b.uid);
  EXPECT_EQ(a.command(), b.command);
  EXPECT_EQ(a.ordinal(), b.ordinal);
  EXPECT_EQ(a.started_by(), b.started_by);
  EXPECT_EQ(a.first_seq(), b.first_seq);
}

/// Decodes the permission lists of a protobuf message.
std::vector<std::vector<protocol::PermEntry>> decode_perm_lists(const auto& message) {
  std::vector<std::vector<protocol::PermEntry>> lists;
  std::vector<protocol::PermEntry> domains;
  for (const pb::PermList& list : message.perm_lists()) {
    auto& entries = lists.emplace_back();
    for (int i = 0; i < list.entries_size(); ++i) {
      const std::uint64_t entry = list.entries(i);
      if (entry >> 2 == domains.size()) {
        domains.push_back({.domid = static_cast<DomId>(list.entries(i + 1)),
                           .incarnation = list.entries(i + 2) - 1});
        i += 2;
      }
      entries.push_back(domains.at(entry >> 2));
      entries.back().access = static_cast<protocol::Access>(entry & 3);
    }
  }
  return lists;
}

template <typename Message>
void expect_same_changes(const Message& message, std::span<const Change> changes) {
  std::size_t index = 0;
  const auto lists = decode_perm_lists(message);
  std::string full_path;
  for (const pb::Change& a : message.changes()) {
    full_path = full_path.substr(0, a.shared()) + a.path();
    ASSERT_LT(index + a.above(), changes.size());
    for (std::uint64_t above = a.above() + 1; above-- > 0; ++index) {
      const Change& b = changes[index];
      std::string path = full_path;
      for (unsigned i = 0; i < above; ++i) path.resize(path.rfind('/'));
      EXPECT_EQ(path, b.path);
      EXPECT_EQ(a.kind(), static_cast<unsigned>(b.kind));
      EXPECT_EQ(above != 0 || a.implicit(), b.implicit);
      EXPECT_EQ(above != 0 ? "" : a.value(), b.value);
      ASSERT_EQ(a.perms() != 0, static_cast<bool>(b.perms));
      if (!b.perms) continue;
      EXPECT_EQ(lists.at(a.perms() - 1), entries_of(b.perms));
    }
  }
  EXPECT_EQ(index, changes.size());
}

void expect_same_changes(std::span<const Change> a, std::span<const Change> b) {
  ASSERT_EQ(a.size(), b.size());
  for (std::size_t i = 0; i < a.size(); ++i) {
    EXPECT_EQ(a[i].kind, b[i].kind);
    EXPECT_EQ(a[i].implicit, b[i].implicit);
    EXPECT_EQ(a[i].path, b[i].path);
    EXPECT_EQ(a[i].value, b[i].value);
    ASSERT_EQ(static_cast<bool>(a[i].perms), static_cast<bool>(b[i].perms));
    if (a[i].perms) {
      EXPECT_EQ(entries_of(a[i].perms), entries_of(b[i].perms));
    }
  }
}

/// Generates random changes and owns the strings that they refer to.
struct RandomChanges {
  RandomChanges(PermTable& table, std::mt19937_64& random) {
    const std::size_t count = random() % 40;
    strings.reserve(2 * count);
    for (std::size_t i = 0; i < count; ++i) {
      Change change;
      change.kind = static_cast<ChangeKind>(1 + random() % 4);
      change.implicit = random() % 2 == 0;
      const bool is_child = i != 0 && random() % 2 == 0;
      strings.push_back((is_child ? std::string(changes.back().path) : "") + "/" +
                        std::string(1 + random() % 200, 'p'));
      change.path = strings.back();
      if (change.kind == ChangeKind::kCreate || change.kind == ChangeKind::kWrite) {
        strings.emplace_back(is_child ? 0 : random() % 300, static_cast<char>(random()));
        change.value = strings.back();
      }
      if (change.kind == ChangeKind::kCreate || change.kind == ChangeKind::kSetPerms) {
        std::vector<protocol::PermEntry> entries;
        for (std::size_t e = 0; e <= random() % 5; ++e) {
          entries.push_back({static_cast<DomId>(random() % 40),
                             static_cast<protocol::Access>(random() % 4),
                             random() % 3 == 0 ? kIncarnationStale : random() % 3});
        }
        change.perms =
            is_child && changes.back().perms ? changes.back().perms : table.intern(entries);
      }
      changes.push_back(std::move(change));
    }
  }
  std::vector<std::string> strings;
  std::vector<Change> changes;
};

Origin random_origin(std::mt19937_64& random) {
  return {.domid = static_cast<DomId>(random()),
          .incarnation = random(),
          .connection = random() % 1000,
          .pid = static_cast<std::int32_t>(random() % 100000) - 1,
          .uid = static_cast<std::uint32_t>(random()),
          .command = random() % 2 == 0 ? "oxenstored\x1b" : "",
          .ordinal = random() % 2 == 0 ? random() : 0,
          .started_by = random() % 2 == 0 ? "login=0 pid=790 command=vif-bridge" : "",
          .first_seq = random() % 2 == 0 ? random() : 0};
}

TEST(RecordCodec, TransactionDetailsRoundTripAndAreValidated) {
  const std::vector<TransactionStep> steps{
      {.path = "/dir/a", .data = "1"},
      {.path = "/dir/a", .error = protocol::ErrorCode::kInval},
      {.request = protocol::MessageType::kWrite, .path = "/dir/b", .omitted_bytes = 300}};
  const std::vector<Overwrite> overwrites{{.seq = 3, .domid = 5, .path = "/dir/b"}};
  const std::string bytes =
      encode(CommitRecord{.details = {7, 4, {2, 1, 3}, steps, 9, overwrites, true}});
  PermTable table;
  RecordDecoder decoder(table);
  const auto& details = std::get<CommitRecord>(*decoder.decode(5, 1, bytes).value()).details;
  EXPECT_EQ(details.started_us, 7);
  EXPECT_EQ(details.rebased_to, 4U);
  EXPECT_EQ(details.retry, (RetryLink{2, 1, 3}));
  EXPECT_TRUE(std::ranges::equal(details.steps, steps));
  EXPECT_EQ(details.step_count, 9U);
  EXPECT_TRUE(std::ranges::equal(details.overwrites, overwrites));
  EXPECT_TRUE(details.overwrites_incomplete);
  const Record* plain = decoder.decode(6, 1, encode(CommitRecord{})).value();
  EXPECT_EQ(std::get<CommitRecord>(*plain).details.started_us, 0);

  for (const auto set : {&pb::Step::set_request, &pb::Step::set_shared, &pb::Step::set_error}) {
    pb::Commit message;
    ASSERT_TRUE(message.ParseFromString(bytes));
    (message.mutable_details()->mutable_steps(1)->*set)(17);
    EXPECT_FALSE(decoder.decode(5, 1, message.SerializeAsString()));
  }
}

TEST(RecordCodec, CommitsRoundTripThroughProtobufAndDecoder) {
  std::mt19937_64 random(1);
  PermTable table;
  for (int round = 0; round < 300; ++round) {
    const RandomChanges generated(table, random);
    const CommitRecord commit{.seq = 5,
                              .time_us = static_cast<std::int64_t>(random()),
                              .origin = random_origin(random),
                              .kind = static_cast<CommitKind>(1 + random() % 4),
                              .tx_id = static_cast<TxId>(random()),
                              .base_seq = random() % 2 == 0 ? random() : 0,
                              .changes = generated.changes,
                              .note = random() % 2 == 0 ? "initial tree" : ""};
    const std::string bytes = encode(commit);
    pb::Commit parsed;
    ASSERT_TRUE(parsed.ParseFromString(bytes));
    EXPECT_EQ(parsed.SerializeAsString(), bytes) << "not the canonical encoding";
    EXPECT_EQ(parsed.time_us(), commit.time_us);
    expect_same(parsed.origin(), commit.origin);
    EXPECT_EQ(parsed.kind(), static_cast<unsigned>(commit.kind));
    EXPECT_EQ(parsed.tx_id(), commit.tx_id);
    EXPECT_EQ(parsed.base_seq(), commit.base_seq);
    EXPECT_EQ(parsed.note(), commit.note);
    expect_same_changes(parsed, generated.changes);

    RecordDecoder decoder(table);
    const auto decoded = decoder.decode(5, 1, bytes);
    ASSERT_TRUE(decoded.has_value());
    const auto& restored = std::get<CommitRecord>(**decoded);
    EXPECT_EQ(restored.seq, 5U);
    EXPECT_EQ(restored.time_us, commit.time_us);
    EXPECT_EQ(restored.kind, commit.kind);
    EXPECT_EQ(restored.origin.pid, commit.origin.pid);
    EXPECT_EQ(restored.origin.command, commit.origin.command);
    EXPECT_EQ(restored.origin.ordinal, commit.origin.ordinal);
    EXPECT_EQ(restored.origin.started_by, commit.origin.started_by);
    EXPECT_EQ(restored.origin.first_seq, commit.origin.first_seq);
    EXPECT_EQ(restored.base_seq, commit.base_seq);
    EXPECT_EQ(restored.note, commit.note);
    expect_same_changes(restored.changes, generated.changes);
  }
}

TEST(RecordCodec, ConflictsAndStartsRoundTripThroughProtobufAndDecoder) {
  std::mt19937_64 random(2);
  PermTable table;
  for (int round = 0; round < 100; ++round) {
    const RandomChanges generated(table, random);
    const AttemptRecord conflict{.seq = 6,
                                 .time_us = static_cast<std::int64_t>(random()),
                                 .origin = random_origin(random),
                                 .tx_id = 3,
                                 .base_seq = 4,
                                 .changes = generated.changes,
                                 .path = "/blocked",
                                 .blocking_seq = random(),
                                 .blocking_domid = 12,
                                 .request = "DIRECTORY"};
    const std::string bytes = encode(conflict);
    pb::Attempt parsed;
    ASSERT_TRUE(parsed.ParseFromString(bytes));
    EXPECT_EQ(parsed.SerializeAsString(), bytes);
    expect_same(parsed.origin(), conflict.origin);
    EXPECT_EQ(parsed.path(), conflict.path);
    EXPECT_EQ(parsed.blocking_seq(), conflict.blocking_seq);
    EXPECT_EQ(parsed.request(), conflict.request);
    expect_same_changes(parsed, generated.changes);
    RecordDecoder decoder(table);
    const auto decoded = decoder.decode(6, 2, bytes);
    ASSERT_TRUE(decoded.has_value());
    const auto& restored = std::get<AttemptRecord>(**decoded);
    EXPECT_EQ(restored.blocking_domid, 12);
    EXPECT_EQ(restored.path, "/blocked");
    EXPECT_EQ(restored.tx_id, 3U);
    EXPECT_EQ(restored.origin.ordinal, conflict.origin.ordinal);
    expect_same_changes(restored.changes, generated.changes);
  }
  const StartRecord start{.seq = 1,
                          .time_us = -1,
                          .boot_id = kBoot,
                          .incarnation = 77,
                          .version = "0.1",
                          .history = {.disabled = true, .seq = 900}};
  pb::Start parsed;
  ASSERT_TRUE(parsed.ParseFromString(encode(start)));
  EXPECT_EQ(parsed.time_us(), -1);
  EXPECT_EQ(parsed.boot_id(), kBoot);
  EXPECT_EQ(parsed.incarnation(), 77U);
  EXPECT_EQ(parsed.version(), "0.1");
  EXPECT_TRUE(parsed.history_off());
  EXPECT_EQ(parsed.history_seq(), 900U);
  const std::string bytes = encode(start);
  PermTable perms;
  RecordDecoder decoder(perms);
  const auto decoded = decoder.decode(1, 3, bytes);
  ASSERT_TRUE(decoded.has_value());
  EXPECT_EQ(std::get<StartRecord>(**decoded).history, start.history);
}

// Checks the example bytes in docs/internals/journal-format.md, so that an accidental format change
// breaks this test instead of a user's journal.
TEST(RecordCodec, WriteMatchesGoldenBytes) {
  Change change;
  change.kind = ChangeKind::kWrite;
  change.path = "/a/b";
  change.value = "hi";
  const CommitRecord commit{.seq = 9,
                            .time_us = 1000,
                            .origin = {.connection = 3, .pid = 7, .command = "xl"},
                            .kind = CommitKind::kSingle,
                            .changes = {&change, 1}};
  EXPECT_EQ(encode(commit),
            std::string("\x08\xd0\x0f"                               // time_us, zigzag
                        "\x12\x08\x18\x03\x20\x07\x32\x02xl"         // origin
                        "\x18\x01"                                   // kind
                        "\x3a\x0c\x08\x02\x1a\x04/a/b\x22\x02hi"));  // the change
}

TEST(RecordCodec, ImplicitAncestorsAreEncodedAsCount) {
  PermTable table;
  const PermRef perms = table.intern(std::vector<protocol::PermEntry>{{.domid = 5}});
  const std::string path = "/a/b/c";
  std::vector<Change> changes;
  for (const std::size_t size : {2U, 4U, 6U}) {
    changes.push_back({.kind = ChangeKind::kCreate,
                       .implicit = size != path.size(),
                       .path = std::string_view(path).substr(0, size),
                       .value = {},
                       .perms = perms});
  }
  const CommitRecord commit{.seq = 9, .kind = CommitKind::kSingle, .changes = changes};
  EXPECT_EQ(encode(commit), std::string("\x12\x00\x18\x01"
                                        "\x32\x05\x1a\x03\x00\x05\x01"  // permission list
                                        "\x3a\x0e\x08\x01\x1a\x06/a/b/c\x28\x01\x30\x02",
                                        27));
  changes[1].value = "v";  // a node with a value needs its own encoded change
  RecordDecoder decoder(table);
  const std::string payload = encode(commit);
  const auto decoded = decoder.decode(9, 1, payload);
  ASSERT_TRUE(decoded.has_value());
  expect_same_changes(std::get<CommitRecord>(**decoded).changes, changes);
}

TEST(RecordCodec, RejectsAncestorCountExceedingPathDepth) {
  PermTable table;
  RecordDecoder decoder(table);
  pb::Commit commit;
  commit.set_kind(1);
  pb::PermList& list = *commit.add_perm_lists();
  for (const unsigned value : {0U, 5U, 1U}) list.add_entries(value);  // dom5, incarnation 0
  pb::Change& change = *commit.add_changes();
  change.set_kind(1);
  change.set_path("/a/b/c");
  change.set_perms(1);
  for (const unsigned above : {2U, 3U, 4U, 0xFFFFFFFFU}) {
    change.set_above(above);
    EXPECT_EQ(decoder.decode(1, 1, commit.SerializeAsString()).has_value(), above == 2) << above;
  }
  change.set_above(1);
  change.set_kind(3);
  EXPECT_FALSE(decoder.decode(1, 1, commit.SerializeAsString()).has_value())
      << "a removal cannot have an ancestor count";
}

TEST(RecordCodec, RejectsInvalidBackReferences) {
  PermTable table;
  RecordDecoder decoder(table);
  pb::Commit commit;
  commit.set_kind(1);
  for (const char* path : {"/a/b", "c"}) {
    pb::Change& change = *commit.add_changes();
    change.set_kind(2);
    change.set_path(path);
  }
  for (const unsigned shared : {0U, 2U, 3U, 4U, 5U, 0xFFFFFFFFU}) {
    commit.mutable_changes(1)->set_shared(shared);
    EXPECT_EQ(decoder.decode(1, 1, commit.SerializeAsString()).has_value(),
              shared >= 2 && shared <= 4)
        << shared;
  }
  commit.mutable_changes(1)->set_shared(3);
  commit.mutable_changes(0)->set_shared(1);
  EXPECT_FALSE(decoder.decode(1, 1, commit.SerializeAsString()).has_value());
  commit.mutable_changes(0)->set_shared(0);
  pb::PermList& list = *commit.add_perm_lists();
  for (const std::uint64_t value : {0U, 5U, 1U, 0U}) list.add_entries(value);
  EXPECT_TRUE(decoder.decode(1, 1, commit.SerializeAsString()).has_value());
  list.add_entries(2 << 2);
  EXPECT_FALSE(decoder.decode(1, 1, commit.SerializeAsString()).has_value())
      << "reference to an undefined third domain";
}

TEST(RecordCodec, OrdinalIsLastFieldOfOrigin) {
  Change change;
  change.path = "/a";
  const CommitRecord commit{.seq = 9,
                            .origin = {.connection = 3, .ordinal = 300},
                            .kind = CommitKind::kSingle,
                            .changes = {&change, 1}};
  EXPECT_EQ(encode(commit), std::string("\x12\x05\x18\x03\x38\xac\x02"
                                        "\x18\x01"
                                        "\x3a\x06\x08\x02\x1a\x02/a"));
  PermTable table;
  RecordDecoder decoder(table);
  // Older journals have no ordinal field.
  const auto old = decoder.decode(9, 1, "\x12\x02\x18\x03\x18\x01\x3a\x06\x08\x02\x1a\x02/a");
  ASSERT_TRUE(old.has_value());
  EXPECT_EQ(std::get<CommitRecord>(**old).origin.connection, 3U);
  EXPECT_EQ(std::get<CommitRecord>(**old).origin.ordinal, 0U);
}

TEST(RecordCodec, EncoderRejectsInvalidChanges) {
  RecordEncoder encoder;
  std::size_t size = 0;
  Change change;
  change.kind = ChangeKind::kCreate;
  change.path = "/a";
  EXPECT_FALSE(encoder.measure(CommitRecord{.seq = 1, .changes = {&change, 1}}, size));
  change.kind = ChangeKind::kWrite;
  EXPECT_TRUE(encoder.measure(CommitRecord{.seq = 1, .changes = {&change, 1}}, size));
  change.path = "";
  EXPECT_FALSE(encoder.measure(CommitRecord{.seq = 1, .changes = {&change, 1}}, size));
}

TEST(RecordCodec, SurvivesTruncationAndBitFlips) {
  std::mt19937_64 random(3);
  PermTable table;
  const RandomChanges generated(table, random);
  const std::string bytes = encode(CommitRecord{.seq = 1,
                                                .time_us = 5,
                                                .origin = random_origin(random),
                                                .kind = CommitKind::kMerge,
                                                .changes = generated.changes});
  RecordDecoder decoder(table);
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    (void)decoder.decode(1, 1, bytes.substr(0, i));
    std::string flipped = bytes;
    flipped[i] = static_cast<char>(flipped[i] ^ (1 << (random() % 8)));
    const auto decoded = decoder.decode(1, 1, flipped);
    if (!decoded) continue;
    for (const Change& change : std::get<CommitRecord>(**decoded).changes) {
      EXPECT_FALSE(change.path.empty());
      if (change.kind == ChangeKind::kCreate) {
        EXPECT_TRUE(change.perms);
      }
    }
  }
}

TEST(RecordCodec, SkipsUnknownFieldsAndReportsUnknownTypes) {
  PermTable table;
  RecordDecoder decoder(table);
  // Unknown fields 100 (varint), 101 (32 bits) and 102 (64 bits), followed by kind = 1.
  const std::string payload(
      "\xa0\x06\x05\xad\x06\x01\x02\x03\x04\xb1\x06\x01\x02\x03\x04\x05\x06"
      "\x07\x08\x18\x01",
      21);
  ASSERT_TRUE(decoder.decode(1, 1, payload).has_value());
  EXPECT_EQ(decoder.decode(1, 17, payload).error(), RecordDecoder::Failure::kUnknownType);
  EXPECT_EQ(decoder.decode(1, 1, "\x18").error(), RecordDecoder::Failure::kMalformed);
  EXPECT_EQ(decoder.decode(1, 1, "").error(), RecordDecoder::Failure::kMalformed)
      << "the kind field is missing";
}

}  // namespace
}  // namespace vxs::store::test
