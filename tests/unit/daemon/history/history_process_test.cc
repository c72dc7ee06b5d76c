// Tests how the daemon treats the output of the history process.
#include <gtest/gtest.h>
#include <history.pb.h>
#include <unistd.h>

#include <array>
#include <string>

#include "daemon/history/command_queue.hh"
#include "daemon/history/history_program.hh"
#include "store/state/seq_jump.hh"

namespace vxs::daemon::history {
namespace {

class RestoredTree : public testing::Test {
 protected:
  static constexpr Seq kHistorySeq = 100;
  static constexpr Seq kRestoredSeq = kHistorySeq + store::kSeqJump;

  [[nodiscard]] Snapshot make(const std::string& path, const std::string& value = "v",
                              Seq generation = kRestoredSeq) {
    Snapshot snapshot{.tree = {stats_, no_access_, no_access_, no_access_}, .seq = kRestoredSeq};
    EXPECT_TRUE(snapshot.tree.load(path, value, no_access_, generation));
    return snapshot;
  }

  store::TreeStats stats_;
  store::PermTable perms_;
  store::PermRef no_access_ = perms_.intern(std::array{protocol::PermEntry{}});
};

TEST_F(RestoredTree, MustHoldOnlyWhatClientsCanWrite) {
  EXPECT_TRUE(validate_restored(make("/a"), kHistorySeq));
  EXPECT_FALSE(validate_restored(make("/a b"), kHistorySeq));
  EXPECT_FALSE(validate_restored(make("/" + std::string(3072, 'a')), kHistorySeq));
  EXPECT_FALSE(validate_restored(make("/a", std::string(4097, 'v')), kHistorySeq));
  EXPECT_FALSE(validate_restored(make("/a", "v", kRestoredSeq + 1), kHistorySeq));
}

TEST_F(RestoredTree, MustFollowTheHistory) {
  EXPECT_FALSE(validate_restored(make("/a"), kRestoredSeq));
  EXPECT_FALSE(validate_restored(make("/a"), kHistorySeq - 1));
}

TEST_F(RestoredTree, IsRejectedIfAnyByteOfItsFileChanges) {
  const Snapshot snapshot = make("/a");
  const Descriptor file = create_snapshot_file(snapshot).value();
  EXPECT_EQ(read_snapshot(file, stats_, perms_).value().tree.state_hash(),
            snapshot.tree.state_hash());
  char byte = 0;
  for (off_t offset = 0; ::pread(file.get(), &byte, 1, offset) == 1; ++offset) {
    const char flipped = static_cast<char>(byte ^ 1);
    ASSERT_EQ(::pwrite(file.get(), &flipped, 1, offset), 1);
    EXPECT_FALSE(read_snapshot(file, stats_, perms_)) << offset;
    ASSERT_EQ(::pwrite(file.get(), &byte, 1, offset), 1);
  }
}

TEST(CommandQueue, OffersCommandsInOrderAndKeepsTheirResults) {
  CommandQueue queue;
  const std::uint64_t redact = queue.add({"redact", "/a"});
  const std::uint64_t unpin = queue.add({"unpin", "x"});
  EXPECT_EQ(queue.next()->id, redact);

  pb::Progress progress;
  progress.set_command_id(redact);
  queue.update(progress);
  EXPECT_EQ(queue.status(unpin), "pending");
  EXPECT_EQ(queue.next()->id, unpin);

  progress.set_command_id(unpin);
  progress.set_command_error("no such pin");
  queue.update(progress);
  EXPECT_EQ(queue.status(redact), "done");
  EXPECT_EQ(queue.status(unpin), "error no such pin");
  EXPECT_EQ(queue.next(), nullptr);
  EXPECT_EQ(queue.status(unpin + 1), "unknown");
}

}  // namespace
}  // namespace vxs::daemon::history
