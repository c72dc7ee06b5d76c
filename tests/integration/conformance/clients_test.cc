// Tests with stock clients: Debian's command-line tools and all their options, libxenstore and
// pyxs. IDs in test names refer to docs/internals/conformance.md.
#include <unistd.h>

#include <fstream>
#include <iterator>

#include "tests/integration/conformance/fixture.hh"
#include "tests/integration/conformance/run_client.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/xen_program.hh"

namespace vxs::conformance {
namespace {

class Clients : public Conformance {
 protected:
  Clients() { support::require_package("xenstore-utils", "command -v xenstore-ls"); }

  /// Runs a client and returns its output. Fails the test unless the exit status is `code`.
  static std::string run(const std::vector<std::string>& argv, int code = 0) {
    std::vector<std::string> args = argv;
    if (!args[0].starts_with('/')) args[0] = "/usr/bin/" + args[0];
    const ClientResult result = run_client(daemon().dir(), args);
    EXPECT_EQ(result.exit_code, code) << testing::PrintToString(argv) << "\n" << result.output;
    return result.output;
  }
  static std::string control(std::vector<std::string> args, int code = 0) {
    args.insert(args.begin(), support::xen_program("xenstore-control"));
    return run(args, code);
  }

  Client client_ = connect();
};

TEST_F(Clients, A1_K9_XenstoreWriteAndRead) {
  run({"xenstore-write", test_path("/a"), "1", test_path("/b"), "two words", test_path("/empty"),
       ""});
  EXPECT_EQ(client_.read(test_path("/b")), "two words");
  EXPECT_EQ(run({"xenstore-read", test_path("/a")}), "1\n");
  EXPECT_EQ(run({"xenstore-read", "-p", test_path("/a"), test_path("/b")}),
            test_path("/a") + ": 1\n" + test_path("/b") + ": two words\n");
  EXPECT_EQ(run({"xenstore-read", "-s", test_path("/a")}), "1\n");
  EXPECT_THAT(run({"xenstore-read", test_path("/missing")}, 1), HasSubstr("couldn't read path"));
  run({"xenstore-write", "-s", test_path("/a"), "2"});
  EXPECT_EQ(client_.read(test_path("/a")), "2");
  run({"xenstore-write", "-R", test_path("/raw"), "tab\there"});
  EXPECT_EQ(client_.read(test_path("/raw")), "tab\there");
  EXPECT_EQ(run({"xenstore-read", "-R", test_path("/raw")}), "tab\there");
  EXPECT_EQ(run({"xenstore-read", test_path("/raw")}), "tab\\there\n");
  run({"xenstore-write", "relative/by/tool", "v"});
  EXPECT_EQ(client_.read("/local/domain/0/relative/by/tool"), "v");
  EXPECT_EQ(run({"xenstore", "read", test_path("/a")}), "2\n") << "the multi-call binary";
}

TEST_F(Clients, K9_XenstoreReadOfSeveralKeysUsesATransaction) {
  run({"xenstore-write", test_path("/a"), "1", test_path("/b"), "2"});
  EXPECT_EQ(run({"xenstore-read", test_path("/a"), test_path("/b")}), "1\n2\n");
}

TEST_F(Clients, K9_XenstoreLs) {
  run({"xenstore-write", test_path("/a/b"), "v\n", test_path("/a/c"), "w"});
  ASSERT_EQ(client_.set_perms(test_path("/a/c"), "n5 r6"), kOk);
  EXPECT_EQ(run({"xenstore-ls", test_path()}), "a = \"\"\n b = \"v\\n\"\n c = \"w\"\n");
  EXPECT_EQ(
      run({"xenstore-ls", "-f", test_path()}),
      test_path("/a = \"\"\n") + test_path("/a/b = \"v\\n\"\n") + test_path("/a/c = \"w\"\n"));
  EXPECT_THAT(run({"xenstore-ls", "-p", test_path()}), HasSubstr("(n5,r6)"));
  EXPECT_THAT(run({"xenstore-ls", "-fp", test_path()}),
              HasSubstr(test_path("/a/c = \"w\"   (n5,r6)\n")));
  EXPECT_THAT(run({"xenstore-ls", "-s"}), HasSubstr("tool = \"\"\n xenstored = \"\"\n"));
  EXPECT_THAT(run({"xenstore-ls", test_path("/missing")}, 1), HasSubstr("No such file"));
}

TEST_F(Clients, B6_XenstoreListHandlesMultiPartReplies) {
  support::reserve_shared_memory();
  std::string expected;
  for (int i = 1000; i < 2500; ++i) {
    ASSERT_EQ(client_.write(test_path("/child") + std::to_string(i), ""), kOk);
    expected += "child" + std::to_string(i) + "\n";
  }
  EXPECT_EQ(run({"xenstore-list", test_path()}), expected);
}

TEST_F(Clients, XenstoreList) {
  run({"xenstore-write", test_path("/z"), "", test_path("/a"), ""});
  EXPECT_EQ(run({"xenstore-list", test_path()}), "z\na\n");
  EXPECT_EQ(run({"xenstore-list", "-p", test_path()}), test_path("/z\n") + test_path("/a\n"));
  EXPECT_EQ(run({"xenstore-list", "-s", test_path(), "/tool"}), "z\na\nxenstored\n");
  run({"xenstore-list", test_path("/missing")}, 1);
}

TEST_F(Clients, XenstoreExists) {
  run({"xenstore-write", test_path("/a"), ""});
  run({"xenstore-exists", test_path("/a")});
  run({"xenstore-exists", "-s", test_path(), test_path("/a")});
  run({"xenstore-exists", test_path("/a"), test_path("/missing")}, 1);
}

TEST_F(Clients, K9_XenstoreRmAndTidy) {
  run({"xenstore-write", test_path("/a/b/c"), "v", test_path("/keep"), "w", test_path("/d"), "x"});
  run({"xenstore-rm", "-t", test_path("/a/b/c")});
  EXPECT_EQ(client_.list(test_path()), "keep d") << "-t removes parents that became empty";
  run({"xenstore-rm", test_path("/d")});
  run({"xenstore-write", test_path("/e"), "x", test_path("/f"), "x"});
  run({"xenstore-rm", "-s", test_path("/e"), test_path("/f")});
  EXPECT_EQ(client_.list(test_path()), "keep");
  run({"xenstore-rm", test_path("/no/such/node")}, 1);
}

TEST_F(Clients, K9_XenstoreChmod) {
  run({"xenstore-write", test_path("/a/b"), ""});
  run({"xenstore-chmod", test_path("/a/b"), "n3", "r4"});
  EXPECT_EQ(client_.perms(test_path("/a/b")), "n3 r4");
  run({"xenstore-chmod", "-r", test_path("/a"), "b5"});
  EXPECT_EQ(client_.perms(test_path("/a")), "b5");
  EXPECT_EQ(client_.perms(test_path("/a/b")), "b5");
  run({"xenstore-chmod", "-u", test_path("/a/b"), "r7"});
  EXPECT_EQ(client_.perms(test_path("/a")), "r7");
  run({"xenstore-chmod", "-s", test_path("/a"), "n0"});
  EXPECT_EQ(client_.perms(test_path("/a")), "n0");
  run({"xenstore-chmod", test_path("/missing"), "n0"}, 1);
}

TEST_F(Clients, XenstoreWatchExitsAfterGivenEventCount) {
  std::string output;
  std::thread watcher([&] { output = run({"xenstore-watch", "-n", "3", test_path()}); });
  EXPECT_TRUE(eventually([&] { return status(client_, "watches") == "1"; }));
  EXPECT_EQ(client_.write(test_path("/one"), "v"), kOk);
  EXPECT_EQ(client_.write(test_path("/two"), "v"), kOk);
  watcher.join();
  EXPECT_EQ(output, test_path("\n") + test_path("/one\n") + test_path("/two\n"));
}

TEST_F(Clients, H2_XenstoreControl) {
  EXPECT_THAT(control({"help"}), HasSubstr("\nhelp "));
  EXPECT_EQ(control({"check"}), "OK\n");
  EXPECT_THAT(control({"log"}), HasSubstr("Log switch settings:\nobj: on\nio: on\nwrl: off\n"));
  EXPECT_EQ(control({"logfile", daemon().dir() + "/trace"}), "OK\n");
  EXPECT_EQ(control({"log", "on"}), "OK\n");
  EXPECT_EQ(control({"memreport"}), "OK\n") << "writes to the trace file";
  EXPECT_EQ(control({"log", "off"}), "OK\n");
  EXPECT_EQ(control({"memreport", daemon().dir() + "/memory"}), "OK\n");
  EXPECT_EQ(control({"print", "hello"}), "OK\n");
  EXPECT_THAT(control({"quota"}), HasSubstr("Quota settings:\nnodes            :     8192 "));
  EXPECT_EQ(control({"quota", "set", "watches", "129"}), "OK\n");
  EXPECT_EQ(control({"quota", "set", "watches", "512"}), "OK\n");
  EXPECT_THAT(control({"quota", "999"}),
              HasSubstr("Domain 999:\nnodes            :        0 (max "));
  EXPECT_THAT(control({"quota", "max"}), HasSubstr("Max. seen accounting values:"));
  EXPECT_THAT(control({"quota-soft"}), HasSubstr("memory"));
}

TEST_F(Clients, H1_XenstoreControlPrintsHelpForUnknownCommand) {
  EXPECT_THAT(control({"nonsense"}, 3),
              HasSubstr("Command not supported. Valid commands are:\ncheck "));
}

TEST_F(Clients, H4_K13_XenstoreControlPrintsLiveUpdateError) {
  EXPECT_THAT(control({"live-update", "/etc/passwd"}, 3), HasSubstr("File not executable."));
  EXPECT_EQ(client_.list("/tool"), "xenstored") << "the daemon must keep running";
}

TEST_F(Clients, E5_C4_TestXenstorePasses) {
  const std::string program = support::xen_program("test-xenstore");
  const std::string output = run({program});
  for (const char* test : {"read 1", "read 2000", "write 1", "write 2000", "dir", "rm node",
                           "rm dir", "ta empty", "ta empty x", "ta rmw", "ta rmw x", "ta err"}) {
    std::string line(test);
    line.resize(10, ' ');
    EXPECT_THAT("\n" + output, testing::ContainsRegex("\n" + line + ": +[0-9]+ ns\n")) << output;
  }
  EXPECT_THAT(output, testing::Not(HasSubstr("failed")));
  const std::string random = run({program, "-r", "1"});
  EXPECT_THAT(random, testing::Not(HasSubstr("failed")));
}

TEST_F(Clients, K1_K2_SupportsAllLibxenstoreCalls) {
  EXPECT_EQ(run({support::helper_path("libxenstore_client")}), "all passed\n");
}

TEST_F(Clients, K11_SupportsAllPyxsCalls) {
  support::require_package("python3-pyxs", "/usr/bin/python3 -c 'import pyxs'");
  EXPECT_EQ(run({"python3",
                 required_env("VXS_SOURCE_DIR") + "/tests/integration/conformance/pyxs_client.py",
                 daemon().socket_path()}),
            "all passed\n");
}

}  // namespace
}  // namespace vxs::conformance
