#include "daemon/update/update_marker.hh"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

namespace vxs::daemon {
namespace {

UpdateMarker sample() {
  return {.stage = UpdateMarker::Stage::kPrepared,
          .connection = 7,
          .ordinal = 12,
          .seq = 1000,
          .tree_hash = 0x0123456789ABCDEF,
          .system_hash = 42,
          .stopped_us = 123456789,
          .version = "1.2.3",
          .text = ""};
}

TEST(UpdateMarker, RoundTrips) {
  const auto fd = sample().write();
  ASSERT_TRUE(fd);
  const auto read = UpdateMarker::read(fd.get());
  ASSERT_TRUE(read.has_value());
  EXPECT_EQ(read->stage, UpdateMarker::Stage::kPrepared);
  EXPECT_EQ(read->connection, 7U);
  EXPECT_EQ(read->ordinal, 12U);
  EXPECT_EQ(read->seq, 1000U);
  EXPECT_EQ(read->tree_hash, 0x0123456789ABCDEFU);
  EXPECT_EQ(read->system_hash, 42U);
  EXPECT_EQ(read->stopped_us, 123456789);
  EXPECT_EQ(read->version, "1.2.3");
  EXPECT_EQ(read->text, "");
}

TEST(UpdateMarker, RecordsFailureReasonOnlyBeforeTakeover) {
  auto marker = sample();
  const auto fd = marker.write();
  UpdateMarker::record_failure(fd.get(), std::string(5000, 'x'));
  EXPECT_EQ(UpdateMarker::read(fd.get())->text, std::string(878, 'x'))
      << "a long reason should be truncated";
  marker.stage = UpdateMarker::Stage::kTakenOver;
  marker.text = "OK";
  ASSERT_TRUE(marker.write_to(fd.get()));
  UpdateMarker::record_failure(fd.get(), "too late");
  EXPECT_EQ(UpdateMarker::read(fd.get())->text, "OK");
}

TEST(UpdateMarker, VerifiesChecksumUnlessEarlierVersionWroteMarker) {
  constexpr off_t kSeqOffset = 32;
  const auto fd = sample().write();
  const auto seq_after_writing = [&](Seq seq) {
    EXPECT_EQ(::pwrite(fd.get(), &seq, sizeof seq, kSeqOffset), 8);
    return UpdateMarker::read(fd.get()).value_or(UpdateMarker{}).seq;
  };
  EXPECT_EQ(seq_after_writing(sample().seq ^ 0x100), 0U);
  EXPECT_EQ(seq_after_writing(sample().seq ^ 0x300), 0U);
  const std::string padding(17, '\0');
  ASSERT_EQ(::pwrite(fd.get(), padding.data(), padding.size(), 1024 - 17), 17);
  EXPECT_EQ(seq_after_writing(77), 77U);
}

TEST(UpdateMarker, RejectsInvalidFiles) {
  EXPECT_FALSE(UpdateMarker::read(-1).has_value());
  const Descriptor empty(::memfd_create("empty", MFD_CLOEXEC));
  EXPECT_FALSE(UpdateMarker::read(empty.get()).has_value());
  UpdateMarker marker = sample();
  marker.stage = static_cast<UpdateMarker::Stage>(9);
  EXPECT_FALSE(UpdateMarker::read(marker.write().get()).has_value());
}

}  // namespace
}  // namespace vxs::daemon
