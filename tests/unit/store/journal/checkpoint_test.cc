#include "store/journal/checkpoint/checkpoint.hh"

#include <gtest/gtest.h>

#include <random>

#include <bit>
#include <cerrno>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/base/varint.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/state_changes.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

const std::string kPath = std::string(kDirectory) + "/" + checkpoint_name(77);

CheckpointMeta make_meta(Seq seq) {
  return {.seq = seq,
          .time_us = -3,
          .boot_id = kBoot,
          .start_count = 5,
          .last_connection = 1234,
          .clean_shutdown = true,
          .history = {.disabled = true, .seq = 70}};
}

void create(TestStore& store, const std::string& path, std::string_view value, Seq seq) {
  Change change;
  change.kind = ChangeKind::kCreate;
  change.path = path;
  change.value = value;
  change.perms = make_perms(store.perms, static_cast<DomId>(seq % 5), static_cast<DomId>(seq % 3));
  ASSERT_TRUE(store.tree.apply(change, seq)) << path;
}

// Builds a tree with a wide directory, a deep path, long and binary values, a modified special
// node, and a child that was removed and re-created.
void fill(TestStore& store) {
  Seq seq = 1;
  for (int i = 0; i < 700; ++i) create(store, "/wide-" + std::to_string(i), "v", ++seq);
  std::string deep = "/deep";
  create(store, deep, "", ++seq);
  for (int i = 0; i < 1000; ++i) create(store, deep += "/d", std::to_string(i), ++seq);
  create(store, "/wide-3/long", std::string(70000, 'L'), ++seq);
  create(store, "/wide-3/binary", std::string("\0\n\xff/", 4), ++seq);
  Change change;
  change.kind = ChangeKind::kRemove;
  change.path = "/wide-1";
  ASSERT_TRUE(store.tree.apply(change, ++seq));
  create(store, "/wide-1", "recreated node", ++seq);
  change.kind = ChangeKind::kSetPerms;
  change.path = "@introduceDomain";
  change.perms = make_perms(store.perms, 7, 8);
  ASSERT_TRUE(store.tree.apply(change, ++seq));
  change.path = "/";
  ASSERT_TRUE(store.tree.apply(change, ++seq));
}

TEST(Checkpoint, RoundTripPreservesStateHash) {
  FaultEnv env;
  TestStore store;
  fill(store);
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
  TestStore loaded;
  create(loaded, "/not-in-the-checkpoint", "x", 1);
  const auto meta = load_checkpoint(env, kPath, loaded.perms, loaded.tree);
  ASSERT_TRUE(meta.has_value()) << meta.error().message;
  EXPECT_EQ(loaded.tree.state_hash(), store.tree.state_hash());
  EXPECT_EQ(loaded.tree.node_count(), store.tree.node_count());
  EXPECT_EQ(meta->seq, 77U);
  EXPECT_EQ(meta->time_us, -3);
  EXPECT_EQ(meta->boot_id, kBoot);
  EXPECT_EQ(meta->start_count, 5U);
  EXPECT_EQ(meta->last_connection, 1234U);
  EXPECT_TRUE(meta->clean_shutdown);
  EXPECT_EQ(meta->history, (HistoryMark{.disabled = true, .seq = 70}));
}

SystemState random_system(std::uint64_t seed, int changes) {
  std::mt19937_64 random(seed);
  SystemState system;
  OwnedStateChange generated;
  for (int i = 0; i < changes; ++i) {
    make_valid_change(random, system, generated);
    EXPECT_TRUE(system.apply(generated.change));
  }
  return system;
}

TEST(Checkpoint, RoundTripPreservesSystemState) {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    FaultEnv env;
    const TestStore store;
    const SystemState system = random_system(seed, 200);
    ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree, system).has_value());
    TestStore loaded;
    SystemState restored = random_system(seed + 1000, 30);
    ASSERT_TRUE(load_checkpoint(env, kPath, loaded.perms, loaded.tree, restored).has_value());
    ASSERT_EQ(restored, system) << seed;
  }
}

TEST(Checkpoint, MissingSectionsLoadAsEmptySystemState) {
  FaultEnv env;
  TestStore store;
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
  SystemState restored = random_system(1, 50);
  ASSERT_NE(restored, SystemState{});
  ASSERT_TRUE(load_checkpoint(env, kPath, store.perms, store.tree, restored).has_value());
  EXPECT_EQ(restored, SystemState{});
}

TEST(Checkpoint, RoundTripPreservesInFlightRingData) {
  for (const std::size_t size :
       {std::size_t{0}, std::size_t{1}, kBlockPayloadBytes + 5, kMaxRingsBytes}) {
    FaultEnv env;
    TestStore store;
    CheckpointMeta meta = make_meta(77);
    for (std::size_t i = 0; i < size; ++i) meta.rings.push_back(static_cast<char>(i * 7 >> 3));
    const SystemState system = random_system(3, 60);
    ASSERT_TRUE(write_checkpoint(env, kDirectory, meta, store.tree, system).has_value());
    SystemState restored;
    const auto loaded = load_checkpoint(env, kPath, store.perms, store.tree, restored);
    ASSERT_TRUE(loaded.has_value()) << loaded.error().message;
    EXPECT_TRUE(loaded->rings == meta.rings);
    EXPECT_EQ(restored, system);
  }
}

TEST(Checkpoint, FailedLoadLeavesSystemStateUnchanged) {
  FaultEnv env;
  TestStore store;
  const SystemState system = random_system(3, 60);
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree, system).has_value());
  const std::string good = env.contents(kPath);
  const SystemState original = random_system(4, 20);
  SystemState restored = original;
  for (std::size_t i = 0; i < good.size(); ++i) {
    std::string bad = good;
    bad[i] = static_cast<char>(bad[i] ^ 0x10);
    env.put_file(kPath, bad);
    ASSERT_FALSE(load_checkpoint(env, kPath, store.perms, store.tree, restored).has_value()) << i;
    ASSERT_EQ(restored, original);
  }
}

TEST(Checkpoint, PreparedCheckpointIsInvisibleUntilPublished) {
  FaultEnv env;
  const TestStore store;
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(5), store.tree).has_value());
  ASSERT_TRUE(prepare_checkpoint(env, kDirectory, make_meta(77), store.tree, {}).has_value());
  EXPECT_FALSE(env.exists(kPath));
  discard_checkpoint(env, kDirectory, 77);
  EXPECT_EQ(env.names().size(), 1U) << "only the previous checkpoint should remain";
  ASSERT_TRUE(prepare_checkpoint(env, kDirectory, make_meta(77), store.tree, {}).has_value());
  ASSERT_TRUE(publish_checkpoint(env, kDirectory, 77).has_value());
  EXPECT_TRUE(env.exists(kPath));
  EXPECT_EQ(env.names().size(), 2U);
}

TEST(Checkpoint, EmptyTreeRoundTrips) {
  FaultEnv env;
  TestStore store;
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
  TestStore loaded;
  ASSERT_TRUE(load_checkpoint(env, kPath, loaded.perms, loaded.tree).has_value());
  EXPECT_EQ(loaded.tree.state_hash(), store.tree.state_hash());
}

TEST(Checkpoint, KeepsOnlyTwoNewestCheckpoints) {
  FaultEnv env;
  const TestStore store;
  for (const Seq seq : {3U, 9U, 12U, 40U}) {
    ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(seq), store.tree).has_value());
  }
  EXPECT_EQ(env.names(),
            (std::vector<std::string>{std::string(kDirectory) + "/" + checkpoint_name(12),
                                      std::string(kDirectory) + "/" + checkpoint_name(40)}));
}

TEST(Checkpoint, DetectsCorruptionAndTruncationWithoutModifyingTree) {
  FaultEnv env;
  TestStore store;
  for (Seq i = 0; i < 20; ++i) create(store, "/n" + std::to_string(i), "value", i + 1);
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
  const std::string good = env.contents(kPath);
  TestStore loaded;
  create(loaded, "/node", "x", 1);
  const std::uint64_t before = loaded.tree.state_hash();
  for (std::size_t i = 0; i < good.size(); ++i) {
    std::string bad = good;
    bad[i] = static_cast<char>(bad[i] ^ 0x10);
    env.put_file(kPath, bad);
    const auto flipped = load_checkpoint(env, kPath, loaded.perms, loaded.tree);
    ASSERT_FALSE(flipped.has_value()) << "byte " << i;
    EXPECT_EQ(flipped.error().kind, Error::Kind::kDamaged);
    env.put_file(kPath, good.substr(0, i));
    ASSERT_FALSE(load_checkpoint(env, kPath, loaded.perms, loaded.tree).has_value()) << i;
  }
  env.put_file(kPath, good + "x");
  ASSERT_FALSE(load_checkpoint(env, kPath, loaded.perms, loaded.tree).has_value());
  EXPECT_EQ(loaded.tree.state_hash(), before);
}

// A fuzzer can produce invalid contents with valid checksums, although the writer never does.
TEST(Checkpoint, RejectsInvalidNodesWithValidChecksums) {
  const auto build = [](std::string_view nodes) {
    std::string file = encode_checkpoint_header(make_meta(77));
    const auto seed = checkpoint_seed(file);
    std::string block(kBlockHeaderBytes, '\0');
    block.append(nodes);
    seal_block(block, Section::kNodes, 0, seed);
    file += block;
    std::string end(kBlockHeaderBytes, '\0');
    append_varint(end, 1);
    append_varint(end, 1);
    append_varint(end, 1);
    seal_block(end, Section::kEnd, 1, seed);
    return file + end;
  };
  using namespace std::string_view_literals;
  // The fields are: levels up, name, value, a new permission list {0,n,0}, generation.
  const auto root = "\0\0\0\0\1\0\0\0\5"sv;
  FaultEnv env;
  TestStore loaded;
  const auto load = [&](const std::string& file) {
    env.put_file(kPath, file);
    return load_checkpoint(env, kPath, loaded.perms, loaded.tree).has_value();
  };
  EXPECT_TRUE(load(build(root)));
  EXPECT_FALSE(load(build("\0\0\0\5"sv))) << "reference to an undefined permission list";
  EXPECT_FALSE(load(build("\1\0\0\0\1\0\0\0\5"sv))) << "moves above the root";
  EXPECT_FALSE(load(build("\0\1x\0\0\1\0\0\0\5"sv))) << "the first node is not the root";
  EXPECT_FALSE(load(build("\0\0\0\0\0\5"sv))) << "empty permission list";
  EXPECT_FALSE(load(build("\0\0\x7f"sv))) << "value is longer than the block";
  EXPECT_FALSE(load(build(""sv))) << "counts in the end block do not match";
  const std::string duplicates = std::string(root) + std::string("\0\1a\0\1\5\1\1a\0\1\5", 12);
  EXPECT_FALSE(load(build(duplicates))) << "two children with the same name";
}

TEST(Checkpoint, RejectsOtherFormatVersions) {
  FaultEnv env;
  TestStore store;
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
  for (const std::uint32_t version : {kCheckpointVersion - 1, kCheckpointVersion + 1}) {
    constexpr std::size_t kCrcOffset = kCheckpointHeaderBytes - 4;
    std::string file = env.contents(kPath);
    store_integer(file.data() + 8, version, std::endian::little);
    store_integer(file.data() + kCrcOffset, crc32c(0, file.data(), kCrcOffset),
                  std::endian::little);
    env.put_file(kPath, file);
    TestStore loaded;
    const auto meta = load_checkpoint(env, kPath, loaded.perms, loaded.tree);
    ASSERT_FALSE(meta.has_value());
    EXPECT_EQ(meta.error().kind, Error::Kind::kRejected);
  }
}

TEST(Checkpoint, SkipsUnknownSectionOnlyIfMarkedSkippable) {
  FaultEnv env;
  TestStore store;
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
  const std::string good = env.contents(kPath);
  const auto seed = checkpoint_seed(good);
  for (const bool skip : {true, false}) {
    // Change the section type of the special nodes' block to the unknown value 99.
    std::string file = good;
    char* block = file.data() + kCheckpointHeaderBytes;
    const auto size = load_integer<std::uint32_t>(block + 4, std::endian::little);
    store_integer<std::uint16_t>(block + 8, 99, std::endian::little);
    store_integer<std::uint16_t>(block + 10, skip ? kBlockMaySkip : 0, std::endian::little);
    store_integer(block, crc32c(seed, block + 4, kBlockHeaderBytes - 4 + size),
                  std::endian::little);
    env.put_file(kPath, file);
    TestStore loaded;
    const auto meta = load_checkpoint(env, kPath, loaded.perms, loaded.tree);
    ASSERT_FALSE(meta.has_value());
    // Skipping the block also skips the permission lists that it defines, so the counts in the end
    // block no longer match.
    EXPECT_EQ(meta.error().kind, skip ? Error::Kind::kDamaged : Error::Kind::kRejected);
  }
}

TEST(Checkpoint, FailedWriteKeepsOldCheckpointAndRemovesTemporaryFile) {
  TestStore store;
  fill(store);
  for (const int code : {ENOSPC, EIO}) {
    for (std::uint64_t nth = 1;; ++nth) {
      FaultEnv env(nth);
      ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(5), store.tree).has_value());
      env.fail(kAnyModification, nth, code, false);
      const auto written = write_checkpoint(env, kDirectory, make_meta(77), store.tree);
      const bool triggered = env.fault_triggered();
      env.clear_faults();
      TestStore loaded;
      const auto old = load_checkpoint(env, std::string(kDirectory) + "/" + checkpoint_name(5),
                                       loaded.perms, loaded.tree);
      EXPECT_TRUE(old.has_value());
      if (written) {
        EXPECT_TRUE(load_checkpoint(env, kPath, loaded.perms, loaded.tree).has_value());
      } else {
        EXPECT_EQ(written.error().code, code);
        for (const auto& name : env.names()) EXPECT_EQ(name.find(".tmp"), std::string::npos);
      }
      if (!triggered) break;
      ASSERT_LT(nth, 100U);
    }
  }
}

TEST(Checkpoint, SurvivesPowerCutOnceWritten) {
  TestStore store;
  fill(store);
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    FaultEnv env(seed);
    ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
    env.power_cut();
    TestStore loaded;
    ASSERT_TRUE(load_checkpoint(env, kPath, loaded.perms, loaded.tree).has_value());
    EXPECT_EQ(loaded.tree.state_hash(), store.tree.state_hash());
  }
}

// Regression test: the block checksums were seeded with the CRC of the whole header, including the
// header's own CRC field. The CRC of data followed by its own CRC is a constant, so every file had
// the same seed.
TEST(Checkpoint, Bug_RejectsBlocksFromAnotherCheckpoint) {
  FaultEnv env;
  TestStore store;
  fill(store);
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(77), store.tree).has_value());
  ASSERT_TRUE(write_checkpoint(env, kDirectory, make_meta(78), store.tree).has_value());
  const auto original = env.read_file(kPath);
  const auto other = env.read_file(std::string(kDirectory) + "/" + checkpoint_name(78));
  ASSERT_TRUE(original && other);
  const std::string spliced =
      original->substr(0, kCheckpointHeaderBytes) + other->substr(kCheckpointHeaderBytes);
  env.put_file(kPath, spliced);
  TestStore loaded;
  EXPECT_FALSE(load_checkpoint(env, kPath, loaded.perms, loaded.tree).has_value());
}

}  // namespace
}  // namespace vxs::store::test
