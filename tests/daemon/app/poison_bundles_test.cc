#include "daemon/app/poison_bundles.hh"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <memory>

#include "tests/support/contents.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

using daemon::PoisonBundles;
using daemon::PoisonedRequest;
using testing::HasSubstr;

PoisonedRequest request() {
  PoisonedRequest request;
  request.time_us = 1'763'832'000'000'000;  // 2025-11-22T17:20:00Z
  request.connection = 17;
  request.who = "connection 17 (pid 5)";
  request.ordinal = 4;
  request.header = {.type = 11, .req_id = 258, .tx_id = 3, .len = 4};
  request.payload = std::string_view("/a\0\x1b", 4);
  request.died_of = "a crash (signal 6)";
  request.version = "1.2.3";
  return request;
}

class Bundles : public testing::Test {
 protected:
  support::TempDir dir_;
  std::string where_ = dir_.path() + "/poison";
  std::unique_ptr<store::Env> env_ = store::make_posix_env();
  PoisonBundles bundles_{*env_, where_};
};

TEST_F(Bundles, ReportContainsClientRequestAndCrashCause) {
  const auto path = bundles_.write(request());
  ASSERT_TRUE(path.has_value()) << path.error().what;
  EXPECT_EQ(*path, where_ + "/20251122T172000Z-17-4");
  const std::string text = support::contents(*path);
  for (const char* part :
       {"time: 2025-11-22T17:20:00Z\n", "version: 1.2.3\n", "crash-cause: a crash (signal 6)\n",
        "connection: connection 17 (pid 5)\n", "ordinal: 4\n", "type: 11 WRITE\n", "req-id: 258\n",
        "tx-id: 3\n", "payload-bytes: 4\n"}) {
    EXPECT_THAT(text, HasSubstr(part));
  }
  EXPECT_THAT(text, HasSubstr("payload: /a\\0\\x1b\n"));
}

TEST_F(Bundles, ReportsAreReadableOnlyByOwner) {
  const auto path = bundles_.write(request());
  ASSERT_TRUE(path.has_value()) << path.error().what;
  struct stat status {};
  ASSERT_EQ(::stat(path->c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777, 0600U);
  ASSERT_EQ(::stat(where_.c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777, 0700U);
}

TEST_F(Bundles, DeletesOldestReportsAtLimit) {
  PoisonedRequest one = request();
  for (std::uint64_t i = 0; i < 25; ++i) {
    one.ordinal = 100 + i;
    one.time_us += 1'000'000;
    ASSERT_TRUE(bundles_.write(one).has_value());
  }
  const auto kept = bundles_.kept();
  ASSERT_EQ(kept.size(), PoisonBundles::kMostFiles);
  EXPECT_TRUE(kept.front().ends_with("-17-105")) << kept.front();
  EXPECT_TRUE(kept.back().ends_with("-17-124")) << kept.back();
}

TEST_F(Bundles, ReturnsErrorIfDirectoryIsUnusable) {
  EXPECT_TRUE(bundles_.kept().empty());
  { std::ofstream file(where_); }
  const auto path = bundles_.write(request());
  ASSERT_FALSE(path.has_value());
  EXPECT_THAT(path.error().what, HasSubstr(where_));
  EXPECT_TRUE(bundles_.kept().empty());
}

}  // namespace
}  // namespace vxs::test
