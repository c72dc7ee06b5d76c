#include "daemon/diagnostics/poison_reports.hh"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <memory>

#include "tests/support/contents.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

using daemon::PoisonReport;
using daemon::PoisonReports;
using testing::HasSubstr;

PoisonReport request() {
  PoisonReport request;
  request.time_us = 1'763'832'000'000'000;  // 2025-11-22T17:20:00Z
  request.connection = 17;
  request.client = "connection 17 (pid 5)";
  request.ordinal = 4;
  request.header = {.type = 11, .req_id = 258, .tx_id = 3, .len = 4};
  request.payload = std::string_view("/a\0\x1b", 4);
  request.crash_cause = "a crash (signal 6)";
  request.version = "1.2.3";
  return request;
}

class PoisonReportsTest : public testing::Test {
 protected:
  support::TempDir dir_;
  std::string report_dir_ = dir_.path() + "/poison";
  std::unique_ptr<Env> env_ = make_posix_env();
  PoisonReports reports_{*env_, report_dir_};
};

TEST_F(PoisonReportsTest, ReportContainsClientRequestAndCrashCause) {
  const auto path = reports_.write(request());
  ASSERT_TRUE(path.has_value()) << path.error().message;
  EXPECT_EQ(*path, report_dir_ + "/20251122T172000Z-17-4");
  const std::string text = support::contents(*path);
  for (const char* part :
       {"time: 2025-11-22T17:20:00Z\n", "version: 1.2.3\n", "crash-cause: a crash (signal 6)\n",
        "connection: connection 17 (pid 5)\n", "ordinal: 4\n", "type: 11 WRITE\n", "req-id: 258\n",
        "tx-id: 3\n", "payload-bytes: 4\n"}) {
    EXPECT_THAT(text, HasSubstr(part));
  }
  EXPECT_THAT(text, HasSubstr("payload: /a\\0\\x1b\n"));
}

TEST_F(PoisonReportsTest, ReportsAreReadableOnlyByOwner) {
  const auto path = reports_.write(request());
  ASSERT_TRUE(path.has_value()) << path.error().message;
  struct stat status {};
  ASSERT_EQ(::stat(path->c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777, 0600U);
  ASSERT_EQ(::stat(report_dir_.c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777, 0700U);
}

TEST_F(PoisonReportsTest, DeletesOldestReportsAtLimit) {
  PoisonReport report = request();
  for (std::uint64_t i = 0; i < 25; ++i) {
    report.ordinal = 100 + i;
    report.time_us += 1'000'000;
    ASSERT_TRUE(reports_.write(report).has_value());
  }
  const auto files = reports_.list();
  ASSERT_EQ(files.size(), PoisonReports::kMaxFiles);
  EXPECT_TRUE(files.front().ends_with("-17-105")) << files.front();
  EXPECT_TRUE(files.back().ends_with("-17-124")) << files.back();
}

TEST_F(PoisonReportsTest, ReturnsErrorIfDirectoryIsUnusable) {
  EXPECT_TRUE(reports_.list().empty());
  { std::ofstream file(report_dir_); }
  const auto path = reports_.write(request());
  ASSERT_FALSE(path.has_value());
  EXPECT_THAT(path.error().message, HasSubstr(report_dir_));
  EXPECT_TRUE(reports_.list().empty());
}

}  // namespace
}  // namespace vxs::test
