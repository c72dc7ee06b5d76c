// Tests `vxs ingest` on the logs and dumps of the real C xenstored and oxenstored.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "store/base/subprocess.hh"
#include "store/base/text.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using support::zstrings;
using testing::HasSubstr;
using testing::Not;

class IngestTest : public testing::Test {
 protected:
  [[nodiscard]] std::string path(const std::string& name) const { return dir_.path() + '/' + name; }

  std::string write_file(const std::string& name, const std::string& text) const {
    std::ofstream(path(name), std::ios::binary) << text;
    return path(name);
  }

  /// Runs a shell command in the test's directory, with vxs as $0, and returns its output.
  std::string shell(const std::string& command) const {
    const auto output = capture_output(
        {.arguments = {"sh", "-c", "cd " + dir_.path() + " && " + command, vxs_binary()}});
    EXPECT_TRUE(output && output->wait_status == 0) << command;
    return output ? output->text : "";
  }

  /// Ingests `file` into FILE.git and expects no warnings.
  std::string ingest(const std::string& file) const {
    const VxsResult result = run_vxs({"ingest", file, "--output", file + ".git"});
    EXPECT_EQ(result.exit_code, 0);
    // A slow machine also reports progress.
    EXPECT_EQ(result.err, "");
    return file + ".git";
  }

  static std::string query(const std::string& repository, std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--repository", repository});
    const VxsResult result = run_vxs(arguments);
    EXPECT_EQ(result.err, "");
    return result.out;
  }

  /// Returns the path, value and permissions of each node below /local. Ignores incarnations, and
  /// the entries for the released dom6, which oxenstored deletes and an ingested log keeps.
  static std::set<std::string> nodes(const std::string& repository) {
    const std::string json = std::regex_replace(query(repository, {"--json", "ls", "/local"}),
                                                std::regex("#[0-9]+|,r6"), "");
    const auto lines = split_lines(json);
    return {lines.begin(), lines.end()};
  }

  support::TempDir dir_;
};

class IngestStockTest : public IngestTest, public testing::WithParamInterface<bool> {
 protected:
  static std::string write(support::FrameClient& client, const std::string& node,
                           const std::string& value, std::uint32_t transaction = 0) {
    return client.call(support::kWrite, node + '\0' + value, transaction).error();
  }
  static std::uint32_t start(support::FrameClient& client) {
    const std::string id = client.call(support::kTransactionStart, zstrings({""})).payload;
    return static_cast<std::uint32_t>(std::stoul(id));
  }
  static std::string end(support::FrameClient& client, std::uint32_t transaction, bool commit) {
    return client.call(support::kTransactionEnd, zstrings({commit ? "T" : "F"}), transaction)
        .error();
  }

  support::FakeGuest start_guest(support::WireClient& toolstack, std::uint32_t domid) {
    const std::string id = std::to_string(domid);
    const std::string home = "/local/domain/" + id;
    machine_.create_domain(domid);
    const std::uint32_t transaction = start(toolstack);
    toolstack.call(support::kMkdir, zstrings({home}), transaction);
    toolstack.call(support::kSetPerms, zstrings({home, "n0", "r" + id}), transaction);
    write(toolstack, home + "/name", "web" + id, transaction);
    write(toolstack, home + "/domid", id, transaction);
    write(toolstack, "/vm/" + id + "/name", "web" + id, transaction);
    write(toolstack, home + "/data", "", transaction);
    toolstack.call(support::kSetPerms, zstrings({home + "/data", "n" + id}), transaction);
    EXPECT_EQ(end(toolstack, transaction, true), "");
    support::FakeGuest guest(machine_.machine(), domid);
    EXPECT_EQ(toolstack.call(support::kIntroduce, guest.introduce_payload()).error(), "");
    return guest;
  }

  support::FakeMachine machine_;
};

TEST_F(IngestTest, PartialDumpDoesNotRuleOutOrphans) {
  write_file("dump", "/local/domain/3/backend/vif/10 = \"\"\n");
  shell("$0 ingest dump --output dump.git");
  EXPECT_THAT(run_vxs({"--repository", path("dump.git"), "vms", "--orphans"}).err,
              HasSubstr("partial input"));
}

TEST_F(IngestTest, ExcerptProvesNoMoreThanItShows) {
  write_file("dump",
             "/local/domain/0/backend/vif/7/0/hotplug-status = \"error\"\n"
             "/local/domain/1/error/backend/vif/8/0/error = \"2 forged\"\n");
  shell("$0 ingest dump --output dump.git");
  EXPECT_THAT(run_vxs({"--repository", path("dump.git"), "why", "7", "--json"}).out,
              HasSubstr("does not show its message"));
  EXPECT_EQ(run_vxs({"--repository", path("dump.git"), "why", "8"}).exit_code, 5);
}

TEST_P(IngestStockTest, LogAndDumpsGiveTheSameTree) {
  const bool is_c = GetParam();
  const std::string log = is_c ? path("trace") : path("log/xenstored-access.log");
  const auto daemon =
      is_c ? support::StockDaemon::start_c(dir_.path(), "", machine_.dir(), {"-T", log})
           : support::StockDaemon::start_oxenstored(dir_.path(), "", machine_.dir());
  support::WireClient toolstack(daemon.socket_path());
  support::FakeGuest kernel(machine_.machine(), 0);
  support::FakeGuest guest = start_guest(toolstack, 5);
  support::FakeGuest other = start_guest(toolstack, 6);

  EXPECT_EQ(write(kernel, "backend/state", "2"), "");
  EXPECT_EQ(write(guest, "data/odd", "a \"b\"\n\\ \x01\xE9"), "");
  EXPECT_EQ(guest.call(support::kRead, zstrings({"/local/domain/6/name"})).error(), "EACCES");
  EXPECT_EQ(write(guest, "name", "forged"), "EACCES");
  std::uint32_t transaction = start(guest);
  write(guest, "data/aborted", "1", transaction);
  EXPECT_EQ(end(guest, transaction, false), "");
  // This one is merged, which oxenstored does by replaying it.
  transaction = start(toolstack);
  write(toolstack, "/local/domain/5/data/merged", "1", transaction);
  write(toolstack, "/local/domain/5/type", "pv", transaction);
  write(other, "data/a", "1");
  write(guest, "data/odd/child", "1");
  EXPECT_EQ(end(toolstack, transaction, true), "");
  transaction = start(toolstack);
  toolstack.call(support::kRead, zstrings({"/local/domain/6/data/a"}), transaction);
  write(toolstack, "/local/domain/6/lost", "1", transaction);
  write(other, "data/a", "2");
  EXPECT_EQ(end(toolstack, transaction, true), "EAGAIN");
  transaction = start(toolstack);
  toolstack.call(support::kRead, zstrings({"/local/domain/6/data/a"}), transaction);
  write(toolstack, "/local/domain/6/lost", "2", transaction);
  EXPECT_EQ(end(toolstack, transaction, true), "");
  EXPECT_EQ(write(toolstack, "/tool/eth0.100/mtu", "1"), "EINVAL");
  EXPECT_EQ(toolstack.call(support::kWatch, zstrings({"/watched", "t"})).error(), "");
  EXPECT_EQ(toolstack.call(support::kWatch, zstrings({"/watched", "t"})).error(), "EEXIST");
  std::string error;
  for (int i = 0; error.empty(); ++i) {
    error = write(other, "data/" + std::to_string(i / 50) + '/' + std::to_string(i), "");
  }
  EXPECT_EQ(toolstack.call(support::kRelease, zstrings({"6"})).error(), "");

  shell("export XENSTORED_PATH=socket; xenstore-ls -fp >full; xenstore-ls -p >indented");
  const std::string history = ingest(log);
  const auto expected = nodes(ingest(path("full")));
  EXPECT_GT(expected.size(), 12U);
  EXPECT_EQ(nodes(history), expected);
  EXPECT_EQ(nodes(ingest(path("indented"))), expected);

  const std::string changes = shell("git --git-dir " + history + " log main | grep -v data/[0-9]");
  for (const char* text :
       {"web5 (dom5): introduced", "web6 (dom6): released", "dom0: create backend/state 2",
        "web5 (dom5): create data/odd", "refused WRITE /local/domain/5/name EACCES",
        "refused WRITE /tool/eth0.100/mtu EINVAL", "refused WATCH /watched EEXIST", "attempt=2"}) {
    EXPECT_THAT(changes, HasSubstr(text));
  }
  EXPECT_THAT(query(history, {"log", "--op", "refused"}), HasSubstr("exceeded (" + error + ')'));
  EXPECT_THAT(query(history, {"blame", "web5:type"}), HasSubstr(" socket-"));
  EXPECT_THAT(query(history, {"watches"}), HasSubstr(" /watched\n"));
  EXPECT_THAT(run_vxs({"-R", history, "log", "--failed", "/local/domain/6/lost"}).out,
              HasSubstr("the log does not show the cause"));
  const VxsResult vms = run_vxs({"--repository", history, "vms"});
  EXPECT_THAT(vms.out, HasSubstr("web6 (dom6)"));
  EXPECT_THAT(vms.err, testing::MatchesRegex("vxs: note: the input is a log[^\n]*\n"));
  shell("git --git-dir " + history + " fsck --strict --no-dangling");
}

INSTANTIATE_TEST_SUITE_P(Daemons, IngestStockTest, testing::Bool(),
                         [](const auto& test) { return test.param ? "C" : "Oxenstored"; });

TEST_F(IngestTest, DumpHasNoTimesAuthorsOrSecrets) {
  const std::string history = ingest(write_file("dump",
                                                "/a = \"1\"\n/vm/u/vncpasswd = \"hunter2\"\n"
                                                "/params = \"rbd:a:key=hunter2:b\"\n"));
  const std::string text = query(history, {"log", "-p"}) + query(history, {"show", "HEAD"}) +
                           query(history, {"--json", "log"}) + query(history, {"blame", "/"}) +
                           query(history, {"--json", "blame", "/a"});
  EXPECT_THAT(text, Not(HasSubstr("1970")));
  EXPECT_THAT(text, HasSubstr("+ /a = 1 (unknown)"));
  EXPECT_THAT(text, HasSubstr("1  -  unknown        /a = 1"));
  EXPECT_THAT(text, HasSubstr(R"("time":null)"));
  EXPECT_THAT(shell("git --git-dir dump.git cat-file --batch --batch-all-objects"),
              testing::AllOf(HasSubstr("key=<redacted>"), Not(HasSubstr("hunter2"))));
}

TEST_F(IngestTest, AppliesConfiguredRedactionRules) {
  std::string text;
  for (const char* record :
       {"A7 write /site/pin hunter2", "A7.1 write /site/pin hunter2", "A7.1 error EAGAIN",
        "A7 watch /site hunter2 ", "A7 write /site/p.n hunter2", "A7 error EINVAL"}) {
    text += std::string("[20200301T08:00:00.000Z]  ") + record + '\n';
  }
  write_file("log", text);
  write_file("rules.toml", "[history]\nredact = ['/site/*']\n");
  shell("$0 --config rules.toml ingest log");
  EXPECT_THAT(shell("git --git-dir log.git cat-file --batch --batch-all-objects"),
              testing::AllOf(HasSubstr("Conflicts-With"), Not(HasSubstr("hunter2"))));
  EXPECT_THAT(run_vxs({"--config", write_file("bad.toml", "[history]\nredact = ["), "ingest",
                       path("log"), "-o", path("out")})
                  .err,
              HasSubstr("cannot read the redaction rules"));
}

TEST_F(IngestTest, LongLogIsIndexedAndEndsAtItsLastLine) {
  std::string text;
  for (int i = 0; i < 5000; ++i) {
    text += "[20200301T08:00:00.000Z]  D5 write data/a " + std::to_string(i) + '\n';
  }
  text +=
      "[20200301T10:00:00.000Z]  D5 write data/b late\n"
      "[20200301T10:30:00.000Z]  A7 w event /a token\n";
  const std::string history = ingest(write_file("log", text));
  EXPECT_FALSE(std::filesystem::is_empty(history + "/vxenstored/index"));
  EXPECT_EQ(run_vxs({"-R", history, "read", "--at", "4000", "dom5:data/a"}).out, "3998\n");
  const std::string recent = query(history, {"log", "--since", "1h"});
  EXPECT_EQ(split_lines(recent).size(), 2U) << recent;
  EXPECT_THAT(recent, HasSubstr("2020-03-01 10:30:00"));
}

TEST_F(IngestTest, ReadsPipesAndGzipAndNeverOverwrites) {
  write_file("dump.txt", "/a = \"1\"\n");
  EXPECT_THAT(shell("cat dump.txt | $0 ingest -"), HasSubstr("vxs -R xenstore.git why"));
  EXPECT_THAT(shell("$0 ingest - <dump.txt"), HasSubstr("into xenstore-2.git: 1 node"));
  EXPECT_THAT(shell("gzip -k dump.txt && $0 ingest dump.txt.gz"), HasSubstr("into dump.git"));
  const VxsResult again = run_vxs({"ingest", path("dump.txt"), "-o", path("dump.git")});
  EXPECT_EQ(again.exit_code, 1);
  EXPECT_THAT(again.err, HasSubstr("already exists"));
  EXPECT_EQ(query(path("dump.git"), {"read", "/a"}), "1\n");
}

TEST_F(IngestTest, WarnsWithLineNumbersAndTotal) {
  std::string text;
  for (int i = 0; i < 30; ++i) text += "[20200301T08:00:00.000Z]  A7 write /a 1\n\x01\n";
  const VxsResult result = run_vxs({"ingest", write_file("log", text), "-o", path("out")});
  EXPECT_EQ(result.exit_code, 0);
  EXPECT_THAT(result.err, HasSubstr("/log:2: skipped 1 unrecognised line"));
  EXPECT_THAT(result.err, HasSubstr("30 warnings in total"));
  EXPECT_THAT(query(path("out"), {"log"}), HasSubstr("gap: changes may be missing"));
}

TEST_F(IngestTest, ImportAndIngestReferToEachOther) {
  const std::string state = write_file("db", "$xenstored-dump-format\n");
  const VxsResult ingested = run_vxs({"ingest", state, "-o", path("out")});
  EXPECT_EQ(ingested.exit_code, 1);
  EXPECT_THAT(ingested.err, HasSubstr("use 'vxs import'"));
  EXPECT_FALSE(std::filesystem::exists(path("out")));
  const VxsResult imported = run_vxs({"--state-dir", path("state"), "import", "--journal-dir",
                                      path("journal"), write_file("dump", "/a = \"1\"\n")});
  EXPECT_THAT(imported.err, HasSubstr("it is a xenstore-ls dump\nhint: use 'vxs ingest'"));
}

TEST_F(IngestTest, NamesTheProgramThatDecompressesAFile) {
  EXPECT_THAT(run_vxs({"ingest", write_file("log.xz", "\3757zXZ"), "-o", path("out")}).err,
              HasSubstr("the file is compressed; decompress it with 'xz -dk'"));
}

}  // namespace
}  // namespace vxs::test
