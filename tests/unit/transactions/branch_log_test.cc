// Tests the encoding of the branch log: valid entries round-trip, and all other input is rejected.
#include "transactions/branch_log.hh"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "protocol/wire.hh"
#include "transactions/reply_hash.hh"

#include "transactions/branch_loader.hh"

namespace vxs::transactions {
namespace {

using Kind = BranchLogEntry::Kind;
using protocol::PermEntry;

std::string encoded(const BranchLogEntry& entry) {
  const std::size_t size = encoded_size(entry);
  std::string out(size + 8, '\x5a');
  encode(entry, out.data());
  EXPECT_EQ(out.substr(size), std::string(8, '\x5a'))
      << "encode() wrote more than encoded_size() bytes";
  out.resize(size);
  return out;
}

bool same(const BranchLogEntry& a, const BranchLogEntry& b) {
  const Operation& x = a.operation;
  const Operation& y = b.operation;
  return a.tx_id == b.tx_id && a.kind == b.kind && a.poisoned == b.poisoned &&
         a.ancestor_length == b.ancestor_length && a.reply_hash == b.reply_hash &&
         x.kind == y.kind && x.path == y.path && x.value == y.value && x.perms == y.perms &&
         x.offset == y.offset && x.names_capacity == y.names_capacity;
}

class BranchLogTest : public testing::Test {
 protected:
  BranchLogEntry write_entry(TxId id, std::string_view path, std::string_view value) {
    return {.tx_id = id,
            .kind = Kind::kExecuted,
            .operation = {.kind = OperationKind::kWrite, .path = path, .value = value, .perms = {}},
            .ancestor_length = 1,
            .reply_hash = 0x1122334455667788};
  }
  std::string_view decode_error(std::string bytes) {
    std::string_view rest = bytes;
    const auto entry = decode_entry(rest, table_);
    if (entry) return "no error";
    EXPECT_EQ(rest.size(), bytes.size());
    return entry.error().reason;
  }

  store::PermTable table_;
};

/// Returns a random valid operation entry. Its strings are stored in `strings`.
BranchLogEntry random_entry(std::mt19937_64& random, store::PermTable& table,
                            std::vector<std::string>& strings) {
  BranchLogEntry entry;
  entry.tx_id = static_cast<TxId>(1 + random() % 5);
  entry.kind = static_cast<Kind>(2 + random() % 3);
  entry.poisoned = entry.kind == Kind::kNotRun || random() % 4 == 0;
  entry.reply_hash = random();
  Operation& operation = entry.operation;
  operation.kind = static_cast<OperationKind>(random() % 8);
  strings.push_back("/" + std::string(random() % 30, 'p'));
  if (operation.kind == OperationKind::kSetPerms && random() % 4 == 0) {
    strings.back() = "@releaseDomain";
  }
  operation.path = strings.back();
  entry.ancestor_length = random() % (operation.path.size() + 1);
  if (operation.kind == OperationKind::kWrite) {
    strings.emplace_back(random() % 200, static_cast<char>(random()));
    operation.value = strings.back();
  }
  if (operation.kind == OperationKind::kSetPerms) {
    std::vector<PermEntry> entries;
    for (std::size_t i = 0; i <= random() % 4; ++i) {
      entries.push_back({static_cast<DomId>(random()), static_cast<protocol::Access>(random() % 4),
                         random() % 3 == 0 ? kIncarnationStale : random() % 3});
    }
    operation.perms = table.intern(entries);
  }
  if (operation.kind == OperationKind::kDirectoryPart) {
    operation.offset = random() % 2 == 0 ? random() : random() % 100;
    operation.names_capacity = random() % (kMaxReply + 1);
  }
  return entry;
}

TEST(ReplyHash, MatchesSipHash24TestVectors) {
  // Test vectors from the SipHash authors. The key is 00 01 … 0f, and the message is 00 01 … up to
  // the given length.
  const HashKey key{.low = 0x0706050403020100, .high = 0x0f0e0d0c0b0a0908};
  const std::map<std::size_t, std::uint64_t> vectors{
      {1, 0x74f839c593dc67fd}, {7, 0xab0200f58b01d137},  {8, 0x93f5f5799a932462},
      {9, 0x9e0082df0ba9e4b0}, {15, 0xa129ca6149be45e5}, {16, 0x3f2acc7f57c29bdb}};
  for (const auto& [length, hash] : vectors) {
    std::string bytes;
    for (std::size_t i = 0; i + 1 < length; ++i) bytes.push_back(static_cast<char>(i));
    EXPECT_EQ(keyed_hash(key, bytes, static_cast<char>(length - 1)), hash) << length;
  }
}

TEST(ReplyHash, DistinguishesRepliesButIgnoresDirectoryPartGeneration) {
  const HashKey key{1, 2};
  const auto hash = [&](OperationKind kind, const OperationReply& reply) {
    return hash_reply(key, kind, reply);
  };
  const auto read = OperationKind::kRead;
  const OperationReply value{.ok = true, .data = "ENOENT"};
  const OperationReply failure{.ok = false, .error = protocol::ErrorCode::kNoent, .data = {}};
  EXPECT_NE(hash(read, value), hash(read, failure));
  EXPECT_NE(
      hash(read, failure),
      hash(read, OperationReply{.ok = false, .error = protocol::ErrorCode::kAcces, .data = {}}));
  EXPECT_NE(hash(read, value),
            hash(read, OperationReply{.ok = true, .data = std::string_view("ENOENT\0", 7)}));
  EXPECT_NE(hash(read, value), hash_reply(HashKey{1, 3}, read, value));

  const auto part = OperationKind::kDirectoryPart;
  const OperationReply early{
      .ok = true, .data = std::string_view("9\0a\0", 4), .generation_length = 2};
  const OperationReply late{
      .ok = true, .data = std::string_view("10\0a\0", 5), .generation_length = 3};
  const OperationReply other{
      .ok = true, .data = std::string_view("9\0b\0", 4), .generation_length = 2};
  EXPECT_EQ(hash(part, early), hash(part, late));
  EXPECT_NE(hash(part, early), hash(part, other));
}

TEST_F(BranchLogTest, EncodesExpectedBytes) {
  EXPECT_EQ(encoded(write_entry(7, "/a/b", "hi")), std::string("\x2e\0\0\0"
                                                               "\x07\0\0\0"
                                                               "\x02\0\x04\0"
                                                               "\x01\0"
                                                               "\0\0"
                                                               "\x88\x77\x66\x55\x44\x33\x22\x11"
                                                               "\0\0\0\0\0\0\0\0"
                                                               "\x04\0"
                                                               "\x02\0"
                                                               "\0\0"
                                                               "\0\0"
                                                               "/a/bhi",
                                                               46));
  EXPECT_EQ(encoded({.tx_id = 7, .kind = Kind::kStarted, .start = {.wall_us = 2, .seq = 3}}),
            std::string("\x1c\0\0\0"
                        "\x07\0\0\0"
                        "\x01\0\0\0"
                        "\x02\0\0\0\0\0\0\0"
                        "\x03\0\0\0\0\0\0\0",
                        28));
}

TEST_F(BranchLogTest, RejectsStartEntryWithoutTime) {
  EXPECT_NE(decode_error(std::string("\x0c\0\0\0\x07\0\0\0\x01\0\0\0", 12)), "no error");
}

TEST_F(BranchLogTest, RandomEntriesRoundTrip) {
  std::mt19937_64 random(1);
  for (int round = 0; round < 2000; ++round) {
    std::vector<std::string> strings;
    strings.reserve(2);
    const BranchLogEntry entry = random_entry(random, table_, strings);
    const std::string bytes = encoded(entry) + "more";
    std::string_view rest = bytes;
    const auto decoded = decode_entry(rest, table_);
    ASSERT_TRUE(decoded.has_value()) << decoded.error().reason;
    ASSERT_TRUE(same(*decoded, entry));
    ASSERT_EQ(rest, "more");
  }
}

class BranchLoaderTest : public BranchLogTest {
 protected:
  Result<BranchLoader::Branches, BranchLogError> load(std::string_view log) {
    BranchLoader loader(head_, Caller{}, {});
    EXPECT_TRUE(loader.advance("", 0).value());
    VXS_TRY(loader.advance(log, kUnlimitedSteps));
    return loader.take();
  }

  store::TreeStats stats_;
  store::PermRef perms_ = table_.intern(std::vector<protocol::PermEntry>{{}});
  Head head_{stats_, table_, store::Tree(stats_, perms_, perms_, perms_), 0};
};

TEST_F(BranchLoaderTest, ReturnsOnlyOpenTransactions) {
  std::string bytes;
  const auto add = [&](const BranchLogEntry& entry) { bytes += encoded(entry); };
  add({.tx_id = 3, .kind = Kind::kStarted});
  add({.tx_id = 2, .kind = Kind::kStarted});
  add(write_entry(2, "/tx2", "x"));
  add(write_entry(3, "/tx3", "x"));
  add({.tx_id = 9, .kind = Kind::kStarted});
  add(write_entry(2, "/tx2/child", "x"));
  add({.tx_id = 3, .kind = Kind::kEnded});
  add({.tx_id = 3, .kind = Kind::kStarted});
  const std::string compacted = without_ended(bytes).value();
  EXPECT_EQ(compacted.find("/tx3"), std::string::npos);
  for (const std::string& log : {bytes, compacted}) {
    const auto open = load(log).value();
    ASSERT_EQ(open.size(), 3U);
    ASSERT_EQ(open.at(2)->log().size(), 2U);
    EXPECT_EQ(open.at(2)->log()[1].operation.path, "/tx2/child");
    EXPECT_TRUE(open.at(9)->log().empty());
    EXPECT_TRUE(open.at(3)->log().empty())
        << "the entries of the ended transaction must be dropped";
  }
  EXPECT_FALSE(without_ended(bytes + "x").has_value());
}

TEST_F(BranchLoaderTest, ReportsInconsistentEntrySequences) {
  const std::string started = encoded({.tx_id = 1, .kind = Kind::kStarted});
  const std::string ended = encoded({.tx_id = 1, .kind = Kind::kEnded});
  const std::string tx1_write = encoded(write_entry(1, "/a", "x"));
  const std::string other = encoded(write_entry(2, "/a", "x"));
  for (const std::string& tail :
       {started, other, ended + ended, ended + tx1_write, tx1_write.substr(1)}) {
    const auto open = load(started + tail);
    ASSERT_FALSE(open.has_value());
    EXPECT_GE(open.error().offset, started.size());
    EXPECT_FALSE(open.error().reason.empty());
  }
}

TEST_F(BranchLogTest, RejectsInvalidFields) {
  const std::string good = encoded(write_entry(1, "/a/b", "hi"));
  ASSERT_EQ(decode_error(good), "no error");
  const auto error_with_byte = [&](std::size_t offset, char byte) {
    std::string bytes = good;
    bytes[offset] = byte;
    return decode_error(bytes);
  };
  EXPECT_NE(error_with_byte(0, 45), "no error");
  EXPECT_NE(error_with_byte(0, 0), "no error");
  EXPECT_NE(error_with_byte(3, 1), "no error");
  EXPECT_NE(error_with_byte(4, 0), "no error") << "transaction 0";
  EXPECT_NE(error_with_byte(8, 0), "no error");
  EXPECT_NE(error_with_byte(8, 6), "no error");
  EXPECT_NE(error_with_byte(8, 4), "no error") << "kNotRun without the poisoned flag";
  EXPECT_NE(error_with_byte(8, 1), "no error") << "a start entry with an operation";
  EXPECT_NE(error_with_byte(9, 4), "no error");
  EXPECT_NE(error_with_byte(10, 8), "no error") << "an unknown operation";
  EXPECT_NE(error_with_byte(10, 0), "no error") << "a READ with a value";
  EXPECT_NE(error_with_byte(10, 7), "no error") << "SET_PERMS without permissions";
  EXPECT_NE(error_with_byte(11, 1), "no error");
  EXPECT_NE(error_with_byte(12, 5), "no error") << "an ancestor longer than the path";
  EXPECT_NE(error_with_byte(14, 1), "no error") << "a WRITE with a non-zero names_capacity";
  EXPECT_NE(error_with_byte(24, 1), "no error");
  EXPECT_NE(error_with_byte(32, 3), "no error");
  EXPECT_NE(error_with_byte(35, 17), "no error");
  EXPECT_NE(error_with_byte(36, 1), "no error");
  EXPECT_NE(error_with_byte(40, 'a'), "no error") << "a relative path";
  EXPECT_NE(error_with_byte(40, '@'), "no error") << "a WRITE to a special node";
  EXPECT_NE(error_with_byte(41, '/'), "no error");
  EXPECT_NE(error_with_byte(43, '/'), "no error");
  EXPECT_NE(error_with_byte(43, '\0'), "no error");
  EXPECT_EQ(error_with_byte(45, '\0'), "no error") << "values may contain any byte";

  BranchLogEntry big = write_entry(1, "/a", {});
  const std::string value(protocol::kMaxPayload + 1, 'v');
  big.operation.value = value;
  EXPECT_EQ(encoded_size(big), 0U);
}

TEST_F(BranchLoaderTest, HandlesTruncationAndBitFlipsAtEveryOffset) {
  std::mt19937_64 random(2);
  std::string good;
  std::vector<std::string> strings;
  strings.reserve(40);
  for (TxId id = 1; id <= 5; ++id) good += encoded({.tx_id = id, .kind = Kind::kStarted});
  for (int i = 0; i < 20; ++i) good += encoded(random_entry(random, table_, strings));
  ASSERT_TRUE(load(good).has_value());
  std::size_t valid_prefixes = 0;
  for (std::size_t i = 0; i < good.size(); ++i) {
    if (load(good.substr(0, i))) ++valid_prefixes;
    std::string flipped = good;
    flipped[i] = static_cast<char>(flipped[i] ^ (1 << random() % 8));
    if (!load(flipped)) continue;
    std::string again;
    for (std::string_view rest = flipped; !rest.empty();)
      again += encoded(decode_entry(rest, table_).value());
    ASSERT_EQ(again, flipped) << "an accepted log must re-encode to its input bytes";
  }
  EXPECT_EQ(valid_prefixes, 25U) << "only truncation at an entry boundary leaves a valid log";
}

TEST(BranchLogEncoding, EndEntryOmitsTheFieldsOfAnOperation) {
  BranchLogEntry entry{.tx_id = 1, .kind = BranchLogEntry::Kind::kEnded, .poisoned = true};
  entry.operation.kind = OperationKind::kWrite;
  std::string bytes(encoded_size(entry), '\0');
  encode(entry, bytes.data());
  store::PermTable table;
  std::string_view rest = bytes;
  EXPECT_TRUE(decode_entry(rest, table).has_value());
}

}  // namespace
}  // namespace vxs::transactions
