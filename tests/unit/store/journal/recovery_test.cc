// Tests recovery from torn writes and damage: when it may truncate the journal and when it must
// fail.
#include <gtest/gtest.h>

#include <algorithm>
#include <bit>
#include <cerrno>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "tests/unit/store/journal/recovery_fixture.hh"

namespace vxs::store::test {
namespace {

TEST_F(RecoveryTest, ReportsDamageWithinPublishedLengthOfMappedSegment) {
  Workload w(env, small_options(), 1);
  fill(w, 40);
  const std::string file = segments().front();
  const std::uint64_t offset = find_seq(file, 21);
  ASSERT_NE(offset, 0U);
  env.damage(file, offset + 30);
  const std::string before = env.contents(file);
  ASSERT_FALSE(w.open());
  EXPECT_EQ(w.error.kind, Error::Kind::kDamaged);
  EXPECT_NE(w.error.text().find(file), std::string::npos) << w.error.text();
  EXPECT_NE(w.error.text().find("byte " + std::to_string(offset)), std::string::npos);
  EXPECT_NE(w.error.text().find("#20 "), std::string::npos) << w.error.text();
  EXPECT_NE(w.error.text().find("vxs fsck"), std::string::npos);
  EXPECT_EQ(env.contents(file), before);

  // With accept_damage, the journal opens read-only with the records that precede the damage.
  w.options.accept_damage = true;
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.journal->last_seq(), 20U);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(20));
  EXPECT_TRUE(w.journal->failing());
  EXPECT_FALSE(w.journal->probe());
  EXPECT_FALSE(w.report.damage.empty());
  const auto rejected = w.journal->append(CommitRecord{.seq = 21});
  ASSERT_FALSE(rejected);
  EXPECT_EQ(rejected.error().code, EIO);
  EXPECT_EQ(env.contents(file), before) << "the segment must not be modified";
  w.journal->checkpoint_done(20);
  w.journal->history_done(20);
  EXPECT_EQ(env.contents(file), before);
}

// In-flight ring data is valid only for the exact state in which the daemon shut down.
TEST_F(RecoveryTest, RestoresRingDataOnlyDirectlyAfterCleanShutdown) {
  env = FaultEnv(9);
  Workload w(env, small_options(), 3);
  fill(w, 20);
  const auto shut_down_with = [&](const std::string& rings) {
    const CheckpointMeta meta{.seq = w.journal->last_seq(),
                              .boot_id = w.options.boot_id,
                              .clean_shutdown = true,
                              .rings = rings};
    EXPECT_TRUE(write_checkpoint(env, kDirectory, meta, w.store->tree, w.system).has_value());
    kill(w);
  };
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.report.rings, "");
  shut_down_with("first");
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.report.rings, "first");
  kill(w);
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.report.rings, "first") << "the previous run appended no records";
  ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.make_durable());
  kill(w);
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.report.rings, "") << "the state has changed since the shutdown";
  shut_down_with("second");
  w.options.boot_id = kOtherBoot;
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.report.rings, "") << "the guests did not survive the reboot";
}

TEST_F(RecoveryTest, CorruptByteInMappedSegmentIsDetectedOrHarmless) {
  Workload w(env, small_options(), 2);
  fill(w, 12);
  const std::string file = segments().front();
  const std::string good = env.contents(file);
  const auto end = decode_published_length(good);
  for (std::uint64_t offset = 0; offset < end; ++offset) {
    const bool is_checked = offset < kIdentityBytes ||
                            (offset >= kOpeningOffset && offset < kOpeningOffset + kOpeningBytes) ||
                            (offset >= kPublishedOffset && offset < kPublishedOffset + 8) ||
                            offset >= kSegmentHeaderBytes;
    if (!is_checked) continue;
    env.put_file(file, good);
    env.damage(file, offset);
    if (!w.open()) continue;
    // Recovery succeeded, so the byte was in padding, in a reserved field, or in an opening block
    // that can be derived from the first record.
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(w.journal->last_seq())) << offset;
    EXPECT_TRUE(w.system_state_matches());
    EXPECT_EQ(w.journal->last_seq(), 12U) << offset;
    for (const auto& name : segments()) {
      if (name != file) {
        ASSERT_TRUE(env.remove_file(name));
      }
    }
  }
}

// A journal that was restored from etcd may end at any byte, but local files cannot.
TEST_F(RecoveryTest, IncompleteLastRecordIsAcceptedOnlyInCopyFromAnotherBoot) {
  Workload w(env, small_options(), 3);
  fill(w, 40);
  const std::string file = segments().back();
  env.put_file(file, env.contents(file).substr(0, find_seq(file, 40) + 25));
  ASSERT_FALSE(w.open());
  EXPECT_EQ(w.error.kind, Error::Kind::kDamaged);
  w.options.boot_id = kOtherBoot;
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.journal->last_seq(), 39U);
  EXPECT_EQ(w.report.bytes_truncated, 25U);
  EXPECT_FALSE(w.report.notes.empty());
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(39));
  ASSERT_TRUE(w.commit());
  kill(w);
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.journal->last_seq(), 40U);
  EXPECT_EQ(w.report.bytes_truncated, 0U) << "the first recovery should have truncated the journal";
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(40));
}

TEST_F(RecoveryTest, MissingMiddleSegmentIsDamage) {
  env = FaultEnv(3);
  Workload w(env, small_options(), 6);
  fill(w, 400);
  const auto files = segments();
  ASSERT_GT(files.size(), 3U);
  ASSERT_TRUE(env.remove_file(files[1]));
  ASSERT_FALSE(w.open());
  EXPECT_EQ(w.error.kind, Error::Kind::kDamaged);
  EXPECT_NE(w.error.text().find(files[0]), std::string::npos) << w.error.text();
  EXPECT_NE(w.error.text().find("a later segment continues"), std::string::npos);
}

TEST_F(RecoveryTest, CorruptHeaderIsDamageUnlessCoveredByCheckpoint) {
  Workload w(env, small_options(), 7);
  fill(w, 400);
  const auto files = segments();
  ASSERT_GT(files.size(), 3U);
  const std::string good = env.contents(files[1]);
  env.damage(files[1], 20);
  ASSERT_FALSE(w.open());
  EXPECT_NE(w.error.text().find("header is damaged"), std::string::npos) << w.error.text();
  env.put_file(files[1], good);
  ASSERT_TRUE(w.open());
  ASSERT_TRUE(w.checkpoint());  // the segments are still kept for the history
  kill(w);
  env.damage(files[1], 20);
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(400));
}

TEST_F(RecoveryTest, DamagedCheckpointFallsBackToOlderCheckpointAndRecords) {
  Workload w(env, small_options(), 8);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 40; ++i) {
    ASSERT_TRUE(w.commit());
    if (i == 9 || i == 29) {
      ASSERT_TRUE(w.checkpoint());
    }
  }
  kill(w);
  env.damage(std::string(kDirectory) + "/" + checkpoint_name(30), 300);
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.report.checkpoint_seq, 10U);
  EXPECT_EQ(w.journal->last_seq(), 40U);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(40));
  EXPECT_FALSE(w.report.notes.empty());
  ASSERT_TRUE(w.checkpoint());
  kill(w);
  env.damage(std::string(kDirectory) + "/" + checkpoint_name(40), 300);
  // Recovery fails if no records remain to bring the older checkpoint up to date.
  for (const auto& name : segments()) ASSERT_TRUE(env.remove_file(name));
  ASSERT_FALSE(w.open());
  EXPECT_EQ(w.error.kind, Error::Kind::kDamaged);
}

TEST_F(RecoveryTest, InapplicableRecordIsDamageAndIsNotPartiallyApplied) {
  Workload w(env, small_options(), 9);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(w.commit());
  // The first change is valid and the second is not. The daemon never writes such a record.
  Change changes[2];
  changes[0].path = "/";
  changes[0].value = "half";
  changes[1].kind = ChangeKind::kRemove;
  changes[1].path = "/nowhere";
  ASSERT_TRUE(
      w.journal->append(CommitRecord{.seq = 11, .kind = CommitKind::kSingle, .changes = changes}));
  kill(w);
  ASSERT_FALSE(w.open());
  EXPECT_NE(w.error.text().find("inconsistent with the state"), std::string::npos)
      << w.error.text();
  w.options.accept_damage = true;
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.journal->last_seq(), 10U);
  EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(10));
}

TEST_F(RecoveryTest, RemovesPreparedSegmentsAndTemporaryFiles) {
  Workload w(env, small_options(), 10);
  fill(w, 5);
  env.put_file(std::string(kDirectory) + "/" + segment_name(9), std::string(16384, '\0'));
  env.put_file(std::string(kDirectory) + "/" + segment_name(10), "");
  env.put_file(std::string(kDirectory) + "/" + checkpoint_name(4) + ".tmp", "half");
  env.put_file(std::string(kDirectory) + "/lost+found", "not ours");
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.journal->last_seq(), 5U);
  EXPECT_TRUE(w.report.interrupted_checkpoint);
  const auto names = env.names();
  EXPECT_EQ(std::count(names.begin(), names.end(), std::string(kDirectory) + "/" + segment_name(9)),
            0);
  EXPECT_EQ(names.size(), 3U) << "expected the old segment, the new segment and the unrelated file";
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_FALSE(w.report.interrupted_checkpoint);
}

TEST_F(RecoveryTest, OtherSegmentVersionsAreRejectedAndLeftUnchanged) {
  Workload w(env, small_options(), 11);
  fill(w, 5);
  const auto files = segments();
  for (const std::uint32_t version : {kJournalVersion - 1, kJournalVersion + 1}) {
    std::string bytes = env.contents(files.front());
    store_integer(bytes.data() + 8, version, std::endian::little);
    store_integer(bytes.data() + kIdentityBytes - 4, crc32c(0, bytes.data(), kIdentityBytes - 4),
                  std::endian::little);
    env.put_file(files.front(), bytes);
    ASSERT_FALSE(w.open());
    EXPECT_EQ(w.error.kind, Error::Kind::kRejected);
    EXPECT_NE(w.error.text().find("format version " + std::to_string(version)), std::string::npos);
    EXPECT_NE(w.error.text().find("vxs export"), std::string::npos);
    EXPECT_EQ(segments(), files);
    EXPECT_EQ(env.contents(files.front()), bytes);
  }
}

TEST_F(RecoveryTest, OnlyRefusalIsMarkedSkippable) {
  Workload w(env, small_options(), 11);
  ASSERT_TRUE(w.open() && w.commit() && w.commit());
  ASSERT_TRUE(w.journal->append(
      StateRecord{.seq = 3, .change = RequestRefused{.request = "READ", .error = "EACCES"}}));
  ASSERT_TRUE(w.journal->append(StateRecord{.seq = 4, .change = ConnectionReset{}}));
  const std::string file = segments().front();
  const std::string bytes = env.contents(file);
  SegmentIdentity identity;
  ASSERT_EQ(decode_identity(bytes, identity), HeaderState::kGood);
  for (const Seq seq : {2U, 3U, 4U}) {
    const auto frame =
        parse_frame(std::string_view(bytes).substr(find_seq(file, seq)), identity.seed());
    ASSERT_TRUE(frame);
    EXPECT_EQ(frame->flags == kFrameMaySkip, seq == 3) << seq;
  }
}

TEST_F(RecoveryTest, SkipsUnknownRecordTypeOnlyIfMarkedSkippable) {
  Workload w(env, small_options(), 11);
  fill(w, 5);
  const std::string file = segments().front();
  SegmentIdentity identity;
  ASSERT_EQ(decode_identity(env.contents(file), identity), HeaderState::kGood);
  // Append a record of an unknown type, first with the may-skip flag and then without it.
  for (const bool skip : {true, false}) {
    std::string bytes = env.contents(file);
    const auto end = decode_published_length(bytes);
    std::string frame(frame_bytes(3), '\0');
    put_frame_header(frame.data(), skip ? 6 : 7, 60, skip ? kFrameMaySkip : 0, 3);
    seal_frame(frame.data(), identity.seed());
    bytes.resize(std::max<std::size_t>(bytes.size(), end + frame.size()));
    bytes.replace(end, frame.size(), frame);
    store_integer<std::uint64_t>(bytes.data() + kPublishedOffset, end + frame.size(),
                                 std::endian::little);
    env.put_file(file, bytes);
    if (skip) {
      ASSERT_TRUE(w.open()) << w.error.text();
      EXPECT_EQ(w.journal->last_seq(), 6U);
      kill(w);
      for (const auto& name : segments()) {
        if (name != file) {
          ASSERT_TRUE(env.remove_file(name));
        }
      }
    } else {
      ASSERT_FALSE(w.open());
      EXPECT_EQ(w.error.kind, Error::Kind::kRejected);
    }
  }
}

TEST_F(RecoveryTest, OpensAsFailingOnFullOrReadOnlyDiskAndResumes) {
  for (const int code : {ENOSPC, EROFS}) {
    env = FaultEnv(4);
    Workload w(env, small_options(), 12);
    fill(w, 25);
    env.fail(kAnyModification, 1, code, true);
    ASSERT_TRUE(w.open()) << w.error.text();
    EXPECT_TRUE(w.journal->failing());
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(25));
    const auto rejected = w.journal->append(CommitRecord{.seq = 26});
    ASSERT_FALSE(rejected);
    EXPECT_EQ(rejected.error().code, code);
    EXPECT_FALSE(w.journal->probe());
    env.clear_faults();
    EXPECT_TRUE(w.journal->probe());
    EXPECT_FALSE(w.journal->failing());
    ASSERT_TRUE(w.commit());
    ASSERT_TRUE(w.make_durable());
    kill(w);
    ASSERT_TRUE(w.open()) << w.error.text();
    EXPECT_EQ(w.journal->last_seq(), 26U);
    EXPECT_EQ(w.store->tree.state_hash(), w.hash_at(26));
  }
}

TEST_F(RecoveryTest, InapplicableStateRecordIsDamageAndEarlierStateIsServed) {
  Workload w(env, small_options(), 4);
  ASSERT_TRUE(w.open());
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.journal->append(StateRecord{31, 0, DomainRemoved{4000}}));  // unknown domain
  kill(w);
  ASSERT_FALSE(w.open());
  EXPECT_EQ(w.error.kind, Error::Kind::kDamaged);
  w.options.accept_damage = true;
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.journal->last_seq(), 30U);
  EXPECT_TRUE(w.system_state_matches());
}

// Regression test: a checkpoint is due after a number of restarts, which is measured by counting
// segments. The count included segments that a checkpoint already covered and that were kept only
// for the history, so every restart wrote another checkpoint.
TEST_F(RecoveryTest, Bug_SegmentsCoveredByCheckpointAreNotCounted) {
  Workload w(env, small_options(), 5);
  for (std::size_t starts = 0; starts < 4; ++starts) {
    fill(w, 8);
    EXPECT_EQ(w.report.segments_replayed, starts);
  }
  ASSERT_TRUE(w.open());
  EXPECT_EQ(w.report.segments_replayed, 4U);
  ASSERT_TRUE(w.checkpoint());
  kill(w);
  ASSERT_GE(segments().size(), 4U) << "the history has not consumed any segment";
  ASSERT_TRUE(w.open());
  EXPECT_LE(w.report.segments_replayed, 1U);
}

TEST_F(RecoveryTest, ResetOnRebootAlsoDropsSystemState) {
  Workload w(env, small_options(), 5);
  fill(w, 40);
  ASSERT_TRUE(w.open());
  ASSERT_TRUE(w.checkpoint());
  ASSERT_NE(w.system, SystemState{});
  kill(w);
  w.options.boot_id = kOtherBoot;
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_TRUE(w.system_state_matches()) << "the state should be restored";
  kill(w);
  w.options.boot_id = kBoot;
  w.options.restore_on_reboot = false;
  ASSERT_TRUE(w.open()) << w.error.text();
  EXPECT_EQ(w.system, SystemState{});
  EXPECT_GT(w.report.last_connection, 0U) << "connection IDs must not be reused";
}

}  // namespace
}  // namespace vxs::store::test
