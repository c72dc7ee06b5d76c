// Tests for CONTROL commands (conformance chapter H). IDs in test names refer to
// docs/internals/conformance.md.
#include <sys/stat.h>

#include "tests/integration/conformance/fixture.hh"
#include "tests/support/contents.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;

class Control : public Conformance {
 protected:
  Client client_ = connect();
};

TEST_F(Control, H1_UnknownCommandsAndBadFramingAreEinval) {
  EXPECT_EQ(client_.control({"nonsense"}), "!EINVAL");
  EXPECT_EQ(client_.control({""}), "!EINVAL");
  EXPECT_EQ(client_.request(kControl, ""), "!EINVAL");
  EXPECT_EQ(client_.request(kControl, "help"), "!EINVAL") << "missing NUL";
  EXPECT_EQ(client_.request(kControl, "help\0x"s), client_.request(kControl, "help\0"s))
      << "bytes after the last NUL must be ignored";
}

TEST_F(Control, H1_RejectsWrongArgumentCount) {
  EXPECT_EQ(client_.control({"help", "x"}), "!EINVAL");
  EXPECT_EQ(client_.control({"check", "x"}), "!EINVAL");
  EXPECT_EQ(client_.control({"log", "on", "off"}), "!EINVAL");
  EXPECT_EQ(client_.control({"logfile"}), "!EINVAL");
  EXPECT_EQ(client_.control({"memreport", "a", "b"}), "!EINVAL");
  EXPECT_EQ(client_.control({"print"}), "!EINVAL");
  EXPECT_EQ(client_.control({"quota", "1", "2"}), "!EINVAL");
  EXPECT_EQ(client_.control({"quota-soft", "nonsense"}), "!EINVAL");
}

TEST_F(Control, H2_HelpListsCommandsPaddedTo15Columns) {
  const std::string text = client_.control({"help"});
  for (const char* name : {"check", "help", "live-update", "log", "logfile", "memreport", "print",
                           "quota", "quota-soft"}) {
    std::string padded(name);
    padded.resize(15, ' ');
    EXPECT_THAT("\n" + text, HasSubstr("\n" + padded + " ")) << name;
  }
  EXPECT_TRUE(text.ends_with('\n'));
}

TEST_F(Control, H2_CheckSucceedsAfterWritesAndRemovals) {
  for (int i = 0; i < 200; ++i) {
    ASSERT_EQ(client_.write(test_path("/") + std::to_string(i) + "/deep/leaf", "v"), kOk);
    if (i % 3 == 0) {
      ASSERT_EQ(client_.rm(test_path("/") + std::to_string(i)), kOk);
    }
  }
  EXPECT_EQ(client_.control({"check"}), "OK");
}

TEST_F(Control, H2_LogListsAndTogglesSwitches) {
  EXPECT_EQ(client_.control({"log"}),
            "Log switch settings:\nobj: on\nio: on\nwrl: off\nacc: off\ntdb: off\n");
  EXPECT_EQ(client_.control({"log", "+wrl"}), "OK");
  EXPECT_THAT(client_.control({"log"}), HasSubstr("wrl: on\n"));
  EXPECT_EQ(client_.control({"log", "-wrl"}), "OK");
  EXPECT_EQ(client_.control({"log", "+nonsense"}), "!EINVAL");
  EXPECT_EQ(client_.control({"log", "nonsense"}), "!EINVAL");
}

TEST_F(Control, H2_I10_LogfileStartsTraceAndLogTogglesIt) {
  const std::string file = daemon().dir() + "/trace";
  ASSERT_EQ(client_.control({"logfile", file}), "OK");
  struct stat file_stat {};
  ASSERT_EQ(stat(file.c_str(), &file_stat), 0);
  EXPECT_EQ(file_stat.st_mode & 07777, 0600U);
  ASSERT_EQ(client_.write(test_path(), "seen"), kOk);
  EXPECT_THAT(support::contents(file), HasSubstr(" WRITE (" + test_path() + " seen)"));
  EXPECT_THAT(support::contents(file),
              testing::ContainsRegex("io: IN 0x[0-9a-f]+ \\(d0\\) [0-9]{8} "));
  ASSERT_EQ(client_.control({"log", "off"}), "OK");
  ASSERT_EQ(client_.write(test_path(), "hidden"), kOk);
  EXPECT_THAT(support::contents(file), testing::Not(HasSubstr("hidden")));
  ASSERT_EQ(client_.control({"log", "on"}), "OK");
  { const Client short_lived = connect(); }
  ASSERT_TRUE(eventually(
      [&] { return support::contents(file).find("DESTROY connection") != std::string::npos; }));
  EXPECT_THAT(support::contents(file), HasSubstr("obj: CREATE connection"));
  ASSERT_EQ(client_.control({"log", "off"}), "OK");
  EXPECT_EQ(client_.control({"logfile", "/no/such/directory/file"}), "!ENOENT");
}

TEST_F(Control, LogfileMaxSizeRequiresUnit) {
  const std::string file = daemon().dir() + "/limited";
  EXPECT_EQ(client_.control({"logfile", file, "max-size=64"}), "!EINVAL");
  EXPECT_EQ(client_.control({"logfile", file, "max-size=64M"}), "OK");
  EXPECT_EQ(client_.control({"log", "off"}), "OK");
}

TEST_F(Control, H2_MemreportIsAppended) {
  const std::string file = daemon().dir() + "/memory";
  ASSERT_EQ(client_.control({"memreport", file}), "OK");
  const std::string first_report = support::contents(file);
  EXPECT_THAT(first_report, HasSubstr("heap bytes"));
  ASSERT_EQ(client_.control({"memreport", file}), "OK");
  EXPECT_GT(support::contents(file).size(), first_report.size());
}

TEST_F(Control, Bug_MemreportToFifoWithoutReaderDoesNotBlock) {
  const std::string fifo = daemon().dir() + "/fifo";
  ASSERT_EQ(::mkfifo(fifo.c_str(), 0600), 0);
  EXPECT_EQ(client_.control({"memreport", fifo}), "!EINVAL");
}

TEST_F(Control, H2_B0_4_MemreportWithoutTraceFileIsEinval) {
  (void)client_.control({"log", "off"});
  EXPECT_EQ(client_.control({"memreport"}), "!EINVAL");
}

TEST_F(Control, H2_PrintLogsEscapedText) {
  ASSERT_EQ(client_.control({"print", "hello\n\x1b[31m"}), "OK");
  EXPECT_TRUE(eventually([] { return logged("hello\\n"); }));
  EXPECT_EQ(daemon().output().find('\x1b'), std::string::npos);
}

TEST_F(Control, H2_QuotaListsAndSetsLimitsAndShowsDomainUsage) {
  const std::string text = client_.control({"quota"});
  EXPECT_TRUE(text.starts_with("Quota settings:\n"));
  EXPECT_THAT(text, HasSubstr("\nnodes            :     8192 "));
  EXPECT_THAT(text, HasSubstr("\ntransaction-nodes:     1024 "));
  ASSERT_EQ(client_.control({"quota", "set", "nodes", "2000"}), "OK");
  EXPECT_THAT(client_.control({"quota"}), HasSubstr("\nnodes            :     2000 "));
  EXPECT_EQ(client_.request(kGetQuota, {"nodes"}), "2000\0"s);
  ASSERT_EQ(client_.control({"quota", "set", "nodes", "8192"}), "OK");
  for (const char* bad : {"0", "-1", "x", ""}) {
    EXPECT_EQ(client_.control({"quota", "set", "nodes", bad}), "!EINVAL") << bad;
  }
  EXPECT_EQ(client_.control({"quota", "set", "unknown", "5"}), "!EINVAL");
  EXPECT_EQ(client_.control({"quota", "set", "nodes"}), "!EINVAL");

  // Per-domain output shows the current and peak usage.
  const std::string domain = client_.control({"quota", "5"});
  EXPECT_TRUE(domain.starts_with("Domain 5:\n"));
  EXPECT_THAT(domain, HasSubstr("\nwatches          :        0 (max        0)"));
  EXPECT_EQ(client_.control({"quota", "40000"}), "!ENOENT");
  EXPECT_EQ(client_.control({"quota", "x"}), "!EINVAL");
}

TEST_F(Control, H2_QuotaMaxShowsPeakValues) {
  EXPECT_TRUE(client_.control({"quota", "max"}).starts_with("Max. seen accounting values:\n"));
  EXPECT_TRUE(
      client_.control({"quota", "max", "-r"}).starts_with("Max. seen accounting values:\n"));
  EXPECT_EQ(client_.control({"quota", "max", "-x"}), "!EINVAL");
}

TEST_F(Control, H2_QuotaSoftAcceptsOnlySoftQuotas) {
  EXPECT_THAT(client_.control({"quota-soft"}), HasSubstr("memory"));
  EXPECT_EQ(client_.control({"quota-soft", "set", "memory", "3000000"}), "OK");
  EXPECT_EQ(client_.request(kGetQuota, {"soft-memory"}), "3000000\0"s);
  EXPECT_EQ(client_.control({"quota-soft", "set", "memory", "6291456"}), "OK");
  EXPECT_EQ(client_.control({"quota-soft", "set", "nodes", "1"}), "!EINVAL");
}

// The expected replies are those of C xenstored 4.17.
TEST_F(Control, H4_LiveUpdateSessionRepliesMatchCXenstored) {
  const auto live_update = [this](auto... args) {
    return client_.control({"live-update", args...});
  };
  EXPECT_EQ(live_update(), "!EINVAL");
  EXPECT_EQ(live_update("-x"), "!EINVAL");
  EXPECT_EQ(live_update("-a", "x"), "!EINVAL");
  EXPECT_EQ(live_update("-a"), "No live-update session active.");
  EXPECT_EQ(live_update("-s"), "Not in live-update session.");
  EXPECT_EQ(live_update("-c", "x"), "Not in live-update session.");
  EXPECT_EQ(live_update("-f", "/missing"), "File not accessible.");
  EXPECT_EQ(live_update("-f", "/etc/passwd"), "File not executable.");
  EXPECT_EQ(live_update("-f", "/bin/true"), "OK");
  EXPECT_EQ(live_update("-f", "/bin/true"), "live-update session already active.");
  EXPECT_EQ(live_update("-c", "a b"), "OK");
  EXPECT_EQ(live_update("-s", "-t"), "!EINVAL");
  EXPECT_EQ(live_update("-a"), "OK");
}

}  // namespace
}  // namespace vxs::conformance
