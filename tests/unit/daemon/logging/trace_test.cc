// Tests for the trace file: C xenstored's line format, switches, reopening and write errors.
//
// IDs such as I10 in test names refer to docs/internals/conformance.md.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "daemon/logging/packet_format.hh"
#include "daemon/logging/trace_file.hh"
#include "tests/support/contents.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::logging {
namespace {

using protocol::ErrorCode;
using ::testing::HasSubstr;

const void* pointer(std::uintptr_t value) { return reinterpret_cast<const void*>(value); }

/// Returns 2026-11-22 07:16:05 in the local time zone.
std::time_t fixed_time() {
  std::tm local{};
  local.tm_year = 126;
  local.tm_mon = 10;
  local.tm_mday = 22;
  local.tm_hour = 7;
  local.tm_min = 16;
  local.tm_sec = 5;
  local.tm_isdst = -1;
  return std::mktime(&local);
}

TEST(TraceFormat, I10_MessageLine) {
  EXPECT_EQ(trace_io_line(TraceDirection::kIn, pointer(0x55d0), 7, "WRITE",
                          std::string_view("/a\0b", 4), fixed_time()),
            "io: IN 0x55d0 (d7) 20261122 07:16:05 WRITE (/a b)\n");
  EXPECT_EQ(trace_io_line(TraceDirection::kOut, pointer(0x1), 0, "READ", "", fixed_time()),
            "io: OUT 0x1 (d0) 20261122 07:16:05 READ ()\n");
}

TEST(TraceFormat, I10_DirectionsOfPartialWrites) {
  const auto prefix = [](TraceDirection direction) {
    const std::string line = trace_io_line(direction, pointer(1), 0, "READ", "", fixed_time());
    return line.substr(0, line.find(" 0x"));
  };
  EXPECT_EQ(prefix(TraceDirection::kOutStart), "io: OUT(START)");
  EXPECT_EQ(prefix(TraceDirection::kOutEnd), "io: OUT(END)");
  EXPECT_EQ(prefix(TraceDirection::kOutError), "io: OUT(ERR)");
}

TEST(TraceFormat, I10_GuestCannotInjectLines) {
  const std::string line =
      trace_io_line(TraceDirection::kIn, pointer(1), 5, "WRITE",
                    std::string_view("/a\0x\n***\nio: \x1b[2J\xff\0", 19), fixed_time());
  EXPECT_EQ(std::count(line.begin(), line.end(), '\n'), 1);
  EXPECT_THAT(line, HasSubstr("(/a x\\n***\\nio: \\x1b[2J\\xff"));
}

TEST(TraceFormat, I10_ObjectAndTextLines) {
  EXPECT_EQ(trace_object_line(true, "watch", pointer(0x2a)), "obj: CREATE watch 0x2a\n");
  EXPECT_EQ(trace_object_line(false, "connection", pointer(0x2a)),
            "obj: DESTROY connection 0x2a\n");
  EXPECT_EQ(trace_text_line(TraceSwitch::kWrl, "dom 5\nlimited"), "wrl: dom 5\\nlimited\n");
  EXPECT_EQ(trace_text_line(TraceSwitch::kAcc, "x"), "acc: x\n");
  EXPECT_EQ(trace_text_line(TraceSwitch::kTdb, "x"), "tdb: x\n");
}

class Trace : public ::testing::Test {
 protected:
  [[nodiscard]] std::string temp_path(const std::string& name) const {
    return dir_.path() + "/" + name;
  }
  [[nodiscard]] std::string content(const std::string& name) const {
    return support::contents(temp_path(name));
  }

  /// Traces a READ request from `domid`.
  void trace_read(std::string_view payload, DomId domid = 0) {
    const protocol::Header header{.type = 2, .req_id = 0, .tx_id = 0, .len = 0};
    trace_.io({.direction = TraceDirection::kIn,
               .connection = pointer(0x10),
               .domid = domid,
               .header = header,
               .payload = payload,
               .time_us = fixed_time() * 1'000'000},
              [] { return "dom0 connection 7"; });
  }

  support::TempDir dir_;
  TraceFile trace_{dir_.path() + "/logs", [](const std::string& path, std::uint64_t size_limit) {
                     return logging::open_trace_file(path, size_limit);
                   }};
};

TEST_F(Trace, IsOffUntilFileIsSet) {
  for (const TraceSwitch which : kTraceSwitches) EXPECT_FALSE(trace_.wants(which));
  trace_.created("watch", pointer(1));  // has no effect
  EXPECT_FALSE(trace_.is_open());
  EXPECT_EQ(trace_.lost_lines(), 0U);
}

TEST_F(Trace, I10_OpensPrivateFileAndAppendsSeparator) {
  { std::ofstream(temp_path("t")) << "old\n"; }
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  trace_.created("connection", pointer(0x10));
  trace_read("/");
  EXPECT_EQ(content("t"),
            "old\n\n***\nobj: CREATE connection 0x10\n"
            "io: IN 0x10 (d0) 20261122 07:16:05 READ (/)\n");
  ASSERT_TRUE(trace_.set_file(temp_path("new")).has_value());
  struct stat status {};
  ASSERT_EQ(::stat(temp_path("new").c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 07777U, 0600U);
}

TEST_F(Trace, I12_H2_RelativeNamesAreUnderTheLogDirectory) {
  std::filesystem::create_directory(temp_path("logs"));
  ASSERT_TRUE(trace_.set_file("guest.log").has_value());
  EXPECT_EQ(trace_.file(), temp_path("logs/guest.log"));
  EXPECT_EQ(content("logs/guest.log"), "\n***\n");
}

TEST_F(Trace, I10_DefaultSwitchesAreObjAndIo) {
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  EXPECT_TRUE(trace_.wants(TraceSwitch::kObj));
  EXPECT_TRUE(trace_.wants(TraceSwitch::kIo));
  EXPECT_FALSE(trace_.wants(TraceSwitch::kWrl));
  EXPECT_FALSE(trace_.wants(TraceSwitch::kAcc));
  EXPECT_FALSE(trace_.wants(TraceSwitch::kTdb));
  EXPECT_EQ(trace_.settings_text(),
            "Log switch settings:\nobj: on\nio: on\nwrl: off\nacc: off\ntdb: off\n");
}

TEST_F(Trace, H2_LogTurnsSwitchesOnAndOff) {
  ASSERT_TRUE(trace_.control("+wrl").has_value());  // works without an open file
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  ASSERT_TRUE(trace_.control("-obj").has_value());
  trace_.created("watch", pointer(1));
  trace_.text(TraceSwitch::kWrl, "slow");
  trace_.text(TraceSwitch::kAcc, "disabled");
  EXPECT_EQ(content("t"), "\n***\nwrl: slow\n");
  EXPECT_EQ(trace_.settings_text(),
            "Log switch settings:\nobj: off\nio: on\nwrl: on\nacc: off\ntdb: off\n");
}

TEST_F(Trace, H2_BadSwitchesAreInvalid) {
  for (const char* invalid : {"", "io", "+", "+bad", "-bad", "On", "+io "}) {
    EXPECT_EQ(trace_.control(invalid), tl::make_unexpected(ErrorCode::kInval)) << invalid;
  }
  EXPECT_EQ(trace_.control("on"), tl::make_unexpected(ErrorCode::kInval));  // no file has been set
}

TEST_F(Trace, H2_LogOffClosesAndOnReopens) {
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  ASSERT_TRUE(trace_.control("off").has_value());
  EXPECT_FALSE(trace_.is_open());
  EXPECT_FALSE(trace_.wants(TraceSwitch::kIo));
  trace_.created("watch", pointer(1));
  ASSERT_TRUE(trace_.control("on").has_value());
  EXPECT_EQ(content("t"), "\n***\n\n***\n");
}

TEST_F(Trace, I9_ReopenFollowsARotatedFile) {
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  ASSERT_EQ(::rename(temp_path("t").c_str(), temp_path("t.1").c_str()), 0);
  trace_.created("watch", pointer(1));
  ASSERT_TRUE(trace_.reopen().has_value());
  trace_.created("watch", pointer(2));
  EXPECT_EQ(content("t.1"), "\n***\nobj: CREATE watch 0x1\n");
  EXPECT_EQ(content("t"), "\n***\nobj: CREATE watch 0x2\n");
}

TEST_F(Trace, I9_ReopenLeavesAClosedTraceClosed) {
  ASSERT_TRUE(trace_.reopen().has_value());
  EXPECT_FALSE(trace_.is_open());
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  ASSERT_TRUE(trace_.control("off").has_value());
  ASSERT_TRUE(trace_.reopen().has_value());
  EXPECT_FALSE(trace_.is_open());
}

TEST_F(Trace, H2_OpenFailureDisablesTracingAndReturnsError) {
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  EXPECT_EQ(trace_.set_file(temp_path("nowhere/t")), tl::make_unexpected(ErrorCode::kNoent));
  EXPECT_FALSE(trace_.is_open());
  EXPECT_FALSE(trace_.wants(TraceSwitch::kIo));
  EXPECT_EQ(trace_.set_file(""), tl::make_unexpected(ErrorCode::kInval));
  EXPECT_EQ(trace_.set_file(std::string_view("a\0b", 3)), tl::make_unexpected(ErrorCode::kInval));
}

TEST_F(Trace, WriteErrorsAreCountedAndOtherwiseIgnored) {
  ASSERT_TRUE(trace_.set_file("/dev/full").has_value());
  const std::uint64_t before = trace_.lost_lines();
  trace_.created("watch", pointer(1));
  EXPECT_EQ(trace_.lost_lines(), before + 1);
  EXPECT_TRUE(trace_.is_open());
}

TEST_F(Trace, FifoWithoutAReaderDoesNotBlock) {
  ASSERT_EQ(::mkfifo(temp_path("fifo").c_str(), 0600), 0);
  EXPECT_FALSE(trace_.set_file(temp_path("fifo")).has_value());
}

TEST_F(Trace, H2_MemreportRequiresOpenTrace) {
  EXPECT_EQ(trace_.append("report\n"), tl::make_unexpected(ErrorCode::kInval));
  ASSERT_TRUE(trace_.set_file(temp_path("t")).has_value());
  ASSERT_TRUE(trace_.append("report\n").has_value());
  EXPECT_EQ(content("t"), "\n***\nreport\n");
}

TEST_F(Trace, FiltersByDomain) {
  ASSERT_TRUE(trace_.set_file(temp_path("t"), {.domid = DomId{5}}).has_value());
  trace_read("/a", 0);
  trace_read("/b", 5);
  EXPECT_EQ(content("t"), "\n***\nio: IN 0x10 (d5) 20261122 07:16:05 READ (/b)\n");
}

TEST_F(Trace, RotatesAtSizeLimit) {
  ASSERT_TRUE(trace_.set_file(temp_path("t"), {.max_size_mib = 1}).has_value());
  const std::string large(300'000, 'x');
  for (int i = 0; i < 10; ++i) trace_read(large);
  EXPECT_GE(content("t.old").size(), 1U << 20);
  EXPECT_LT(content("t.old").size(), (1U << 20) + large.size() + 100);
  EXPECT_LT(content("t").size(), 1U << 20);
  EXPECT_TRUE(content("t").starts_with("\n***\n"));
  EXPECT_EQ(trace_.lost_lines(), 0U);
  // An existing file that has reached the limit is rotated too.
  { std::ofstream(temp_path("t")) << std::string(1U << 20, 'y'); }
  ASSERT_TRUE(trace_.control("on").has_value());
  EXPECT_EQ(content("t"), "\n***\n");
  EXPECT_EQ(content("t.old"), std::string(1U << 20, 'y'));
}

TEST_F(Trace, PcapngContainsOnlyMessages) {
  ASSERT_TRUE(trace_.set_file(temp_path("t.pcapng")).has_value());
  EXPECT_TRUE(trace_.wants(TraceSwitch::kIo));
  EXPECT_FALSE(trace_.wants(TraceSwitch::kObj));
  EXPECT_EQ(trace_.append("report\n"), tl::make_unexpected(ErrorCode::kInval));
  const std::size_t empty = content("t.pcapng").size();
  trace_read("/a");
  const std::size_t first = content("t.pcapng").size() - empty;
  trace_read("/a");
  const std::size_t second = content("t.pcapng").size() - empty - first;
  EXPECT_LT(second, first) << "a connection should be described only once";
  trace_.destroyed("connection", pointer(0x10));
  trace_read("/a");
  EXPECT_EQ(content("t.pcapng").size() - empty, 2 * first + second)
      << "a reused address should count as a new connection";
  EXPECT_TRUE(ends_with_block(content("t.pcapng")));
}

TEST_F(Trace, PcapngAppendsOnlyAfterCompleteBlock) {
  ASSERT_TRUE(trace_.set_file(temp_path("t.pcapng")).has_value());
  trace_read("/a");
  const std::string before = content("t.pcapng");
  ASSERT_TRUE(trace_.reopen().has_value());
  EXPECT_EQ(content("t.pcapng"), before + section_block());
  // A power failure can leave a partial block.
  ASSERT_EQ(::truncate(temp_path("t.pcapng").c_str(), static_cast<off_t>(before.size() - 5)), 0);
  ASSERT_TRUE(trace_.reopen().has_value());
  EXPECT_EQ(content("t.pcapng"), section_block());
  EXPECT_EQ(content("t.pcapng.old"), before.substr(0, before.size() - 5));
}

TEST_F(Trace, PcapngTruncatesLongMessageForWireshark) {
  ASSERT_TRUE(trace_.set_file(temp_path("t.pcapng")).has_value());
  trace_read(std::string(protocol::kMaxLargeDirectoryReply, 'x'));
  const std::string file = content("t.pcapng");
  EXPECT_LT(file.size(), kMaxBlockBytes + 200);
  EXPECT_TRUE(ends_with_block(file.substr(file.size() - kMaxBlockBytes)));
}

}  // namespace
}  // namespace vxs::logging
