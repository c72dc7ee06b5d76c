// Tests for SessionStream and its SessionRegion: publishing, rewriting and memory usage.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cerrno>
#include <deque>

#include "tests/support/daemon/session_area.hh"

namespace vxs::daemon::test {
namespace {

class SessionStreamTest : public testing::Test {
 protected:
  SessionStream& output() { return slot_->output(); }
  void publish(std::uint64_t out_end) {
    auto progress = slot_->progress();
    progress.out_begin = slot_->sent();
    progress.out_end = out_end;
    slot_->publish(progress);
  }
  void append(std::string_view bytes) { ASSERT_TRUE(output().append(bytes)); }
  void append_published(std::string_view bytes) {
    append(bytes);
    publish(output().end());
  }
  void restart() {
    area_ = test::restart(std::move(area_));
    slot_ = find_slot(*area_, 1);
    ASSERT_NE(slot_, nullptr);
  }
  std::string sendable() { return std::string(slot_->sendable()); }

  std::unique_ptr<SessionArea> area_ = make_area();
  SessionSlot* slot_ = &test::open_slot(*area_, 1);
};

TEST_F(SessionStreamTest, RestartDiscardsUnpublishedBytes) {
  append_published("one");
  append("two");
  EXPECT_EQ(output().view(), "onetwo");
  EXPECT_EQ(sendable(), "one");
  restart();
  EXPECT_EQ(output().view(), "one");
  EXPECT_EQ(sendable(), "one");
}

TEST_F(SessionStreamTest, PublishesPrefixOfAppendedBytes) {
  append("one");
  const auto end = output().end();
  append("two");
  publish(end);
  EXPECT_EQ(sendable(), "one");
  publish(output().end());
  EXPECT_EQ(sendable(), "onetwo");
}

TEST_F(SessionStreamTest, TruncateDropsUnpublishedBytes) {
  append_published("one");
  append("two");
  output().truncate(output().published_end());
  append("three");
  publish(output().end());
  restart();
  EXPECT_EQ(sendable(), "onethree");
}

TEST_F(SessionStreamTest, RewritePublishesImmediately) {
  append_published("keep,drop,rest,");
  ASSERT_TRUE(output().rewrite(5, output().view(10, 15), 10));
  EXPECT_EQ(output().view(), "keep,rest,");
  restart();
  EXPECT_EQ(sendable(), "keep,rest,");
  append_published("more");
  EXPECT_EQ(sendable(), "keep,rest,more");
}

TEST_F(SessionStreamTest, RewriteKeepsTailUnpublished) {
  append_published("keep,drop,");
  append("later");
  ASSERT_TRUE(output().rewrite(5, output().view(10, 15), 5));
  EXPECT_EQ(output().view(), "keep,later");
  EXPECT_EQ(sendable(), "keep,");
  restart();
  EXPECT_EQ(output().view(), "keep,");
}

TEST_F(SessionStreamTest, RewritingUnpublishedTailPreservesPublishedBytes) {
  append_published("keep,");
  append("drop,later");
  ASSERT_TRUE(output().rewrite(5, output().view(10, 15), 5));
  EXPECT_EQ(output().view(), "keep,later");
  EXPECT_EQ(sendable(), "keep,");
  ASSERT_TRUE(output().rewrite(5, "a longer replacement str", 5 + 8));
  EXPECT_EQ(output().view(), "keep,a longer replacement str");
  EXPECT_EQ(sendable(), "keep,a longer");
}

TEST_F(SessionStreamTest, ExceedingLimitFailsWithoutSideEffects) {
  append_published(pattern(1, kSmallArea.output_limit - 1));
  EXPECT_TRUE(output().append("x"));
  EXPECT_FALSE(output().append("x"));
  EXPECT_FALSE(output().rewrite(10, pattern(2, kSmallArea.output_limit - 9), 10));
  EXPECT_EQ(output().size(), kSmallArea.output_limit);
  restart();
  EXPECT_EQ(sendable(), pattern(1, kSmallArea.output_limit - 1));
}

TEST_F(SessionStreamTest, RewritesFullStreamAtAnyOffset) {
  const std::string content = pattern(1, kSmallArea.output_limit);
  append_published(content);
  std::string expected = content;
  for (int i = 0; i < 10; ++i) {
    expected.erase(0, 1000);
    ASSERT_TRUE(
        output().rewrite(output().begin(), output().view().substr(1000), output().end() - 1000));
    ASSERT_EQ(output().view(), expected);
    restart();
    ASSERT_EQ(sendable(), expected);
  }
}

// Replacing the memfd with /dev/null makes fallocate() fail, which simulates running out of memory.
TEST_F(SessionStreamTest, OutOfMemoryFailsWithoutSideEffects) {
  append_published("one");
  const Descriptor saved_fd(::dup(area_->fd()));
  const Descriptor null_fd(::open("/dev/null", O_RDWR | O_CLOEXEC));
  ASSERT_GE(::dup2(null_fd.get(), area_->fd()), 0);
  const std::string large = pattern(1, 100'000);
  EXPECT_FALSE(output().append(large));
  EXPECT_FALSE(output().rewrite(0, large, 3));
  const auto slot = area_->open_slot({.connection = 2, .peer = {}});
  ASSERT_FALSE(slot.has_value());
  EXPECT_EQ(slot.error(), ENOMEM);
  EXPECT_EQ(output().view(), "one");
  EXPECT_TRUE(output().append("two")) << "the bytes should fit in the allocated page";
  ASSERT_GE(::dup2(saved_fd.get(), area_->fd()), 0);
  EXPECT_TRUE(output().append(large));
  EXPECT_EQ(output().view(), "onetwo" + large);
}

TEST_F(SessionStreamTest, SlowReaderUsesMemoryOnlyForUnsentBytes) {
  const std::uint64_t before = allocated_pages(area_->fd());
  SocketPair pair = make_socket_pair();
  std::string received;
  std::string appended;
  std::uint64_t peak_pages = 0;
  for (std::uint64_t i = 0; i < 4000; ++i) {
    const std::string frame = pattern(i, 1 + i * 37 % 3000);
    append_published(frame);
    appended += frame;
    while (output().size() > 200'000) {
      received += read_all(pair.peer.get());
      ASSERT_TRUE(slot_->send(pair.local.get()).has_value());
      publish(output().end());
    }
    peak_pages = std::max(peak_pages, allocated_pages(area_->fd()) - before);
    if (i % 97 == 0) restart();
  }
  EXPECT_GT(appended.size(), 5'000'000U);
  EXPECT_LT(peak_pages, 800'000 / session_layout::kPage);
  while (slot_->send(pair.local.get()).value_or(0) > 0) received += read_all(pair.peer.get());
  EXPECT_EQ(received, appended);
}

TEST_F(SessionStreamTest, FreesMemoryAfterBurstIsSent) {
  const std::uint64_t before = allocated_pages(area_->fd());
  append_published(pattern(1, 900'000));
  EXPECT_GT(allocated_pages(area_->fd()), before + 200);
  slot_->discard_sendable();
  output().reclaim_if_drained();
  EXPECT_LE(allocated_pages(area_->fd()), before + 16);
  append_published("still good");
  restart();
  EXPECT_EQ(sendable(), "still good");
}

TEST_F(SessionStreamTest, FreesMemoryOfBurstFromBeforeRestart) {
  const std::uint64_t before = allocated_pages(area_->fd());
  append_published(pattern(1, 900'000));
  restart();
  slot_->discard_sendable();
  output().reclaim_if_drained();
  EXPECT_LE(allocated_pages(area_->fd()), before + 16);
}

TEST_F(SessionStreamTest, AppendDiscardsFullySentContent) {
  append_published("one");
  slot_->discard_sendable();
  EXPECT_EQ(output().view(), "one") << "sent bytes should stay readable for accounting";
  append("two");
  EXPECT_EQ(output().view(), "two");
  EXPECT_EQ(output().begin(), 3U);
  restart();
  EXPECT_EQ(output().view(), "") << "the unpublished bytes overwrote the sent ones";
  EXPECT_EQ(output().end(), 3U);
}

TEST_F(SessionStreamTest, ClearingLogFreesMemory) {
  const std::uint64_t before = allocated_pages(area_->fd());
  ASSERT_TRUE(slot_->log().append(pattern(1, 200'000)));
  auto progress = slot_->progress();
  progress.log_end = slot_->log().end();
  slot_->publish(progress);
  restart();
  EXPECT_EQ(slot_->log().view(), pattern(1, 200'000));
  progress = slot_->progress();
  progress.log_begin = progress.log_end;
  slot_->publish(progress);
  EXPECT_EQ(slot_->log().view(), "");
  EXPECT_LE(allocated_pages(area_->fd()), before + 16);
  ASSERT_TRUE(slot_->log().append("next"));
  progress = slot_->progress();
  progress.log_end = slot_->log().end();
  slot_->publish(progress);
  restart();
  EXPECT_EQ(slot_->log().view(), "next");
}

TEST_F(SessionStreamTest, RewriteThatDropsMostContentFreesItsMemory) {
  const std::uint64_t before = allocated_pages(area_->fd());
  append_published(pattern(1, 900'000));
  // The first copy goes behind the old content, and the second to the front.
  for (const std::size_t size : {200'000U, 100'000U})
    ASSERT_TRUE(output().rewrite(0, output().view().substr(0, size), size));
  EXPECT_EQ(allocated_pages(area_->fd()), before + 25);
  append_published(pattern(2, 200'000));
  EXPECT_TRUE(sendable() == pattern(1, 100'000) + pattern(2, 200'000));
}

TEST_F(SessionStreamTest, ContentThatFillsTheInlineBufferNeedsNoRegion) {
  const std::string content = pattern(1, session_layout::kInlineOutputSize);
  ASSERT_TRUE(slot_->log().append("log"));
  append_published(content);
  EXPECT_FALSE(output().uses_region());
  append_published("x");
  EXPECT_TRUE(output().uses_region());
  EXPECT_EQ(slot_->log().view(), "log");
  restart();
  EXPECT_EQ(sendable(), content + 'x');
}

class SessionRegionTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kPage = session_layout::kPage, kSize = 2048 * kPage;

  SessionRegion& add() { return regions_.emplace_back(pool_, regions_.size() * kSize, kSize); }
  /// Checks that exactly the mapped pages are allocated, and returns their number.
  std::uint64_t pages() const {
    std::uint64_t bytes = 0;
    for (const SessionRegion& region : regions_) bytes += region.size();
    EXPECT_EQ(allocated_pages(file_.fd()) * kPage, bytes);
    return bytes / kPage;
  }

 private:
  const AreaFile file_ = AreaFile::create(100 * kSize).value();
  SessionRegion::Pool pool_{file_};
  std::deque<SessionRegion> regions_;
};

TEST_F(SessionRegionTest, GrowsByDoublingInBoundedStepsUpToItsMaximum) {
  SessionRegion& region = add();
  ASSERT_TRUE(region.reserve(2 * kPage + 1));
  EXPECT_EQ(pages(), 3U);
  region.data()[0] = 'x';
  while (region.size() < kSize) {
    const std::uint64_t before = pages();
    ASSERT_TRUE(region.reserve(region.size() + 1));
    EXPECT_EQ(pages(), std::min({2 * before, before + 256, kSize / kPage}));
  }
  region.shrink(2 * kPage);
  EXPECT_EQ(pages(), 2U);
  region.shrink(4 * kPage);
  region.retire();
  EXPECT_EQ(pages(), 2U);
  EXPECT_EQ(region.data()[0], 'x');
}

TEST_F(SessionRegionTest, OnlyTheOldestUnusedRegionLosesItsPages) {
  const auto add_spare = [this]() -> SessionRegion& {
    SessionRegion& region = add();
    EXPECT_TRUE(region.reserve(2 * kPage));
    region.retire(kPage);
    return region;
  };
  SessionRegion& reused = add_spare();
  SessionRegion& oldest = add_spare();
  ASSERT_TRUE(reused.reserve(1));
  add().retire();  // has no pages to keep
  for (std::size_t i = 1; i < SessionRegion::kMaxSpare; ++i) add_spare().retire();
  EXPECT_EQ(pages(), SessionRegion::kMaxSpare + 1);
  add_spare();
  EXPECT_EQ(pages(), SessionRegion::kMaxSpare + 1);
  EXPECT_EQ(oldest.size(), 0U);
  EXPECT_EQ(reused.size(), kPage);
}

TEST_F(SessionRegionTest, EarlierInterruptedCallCausesNoRetry) {
  SessionRegion& region = add();
  errno = EINTR;
  ASSERT_TRUE(region.reserve(2 * kPage));
  errno = EINTR;
  region.shrink(kPage);
  EXPECT_EQ(pages(), 1U);
}

}  // namespace
}  // namespace vxs::daemon::test
