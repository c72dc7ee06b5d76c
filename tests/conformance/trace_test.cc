// The lines of the trace file, kind by kind, of the whole daemon. Their form alone is tested in
// tests/daemon/shell/trace_test.cc.
#include <csignal>
#include <regex>
#include <set>

#include "tests/conformance/fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/patience.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::conformance {
namespace {

constexpr std::uint32_t kGuest = 5;

class TraceLines : public testing::Test {
 protected:
  /// A daemon of a host with Xen that traces `kinds` and nothing else.
  void start(std::initializer_list<std::string_view> kinds, std::vector<std::string> args = {}) {
    args.insert(args.end(), {"-T", file_, "--trace-control=-obj", "--trace-control=-io"});
    for (const auto kind : kinds) args.push_back("--trace-control=+" + std::string(kind));
    daemon_.emplace(VxenstoredOptions{
        .args = std::move(args), .parent_dir = "/dev/shm", .machine = machine_.dir()});
    dom0_.emplace(daemon_->socket_path());
  }
  /// An introduced domain that owns its home.
  FakeGuest introduce() {
    machine_.create_domain(kGuest);
    const std::string home = "/local/domain/" + std::to_string(kGuest);
    EXPECT_EQ(dom0().mkdir(home), kOk);
    EXPECT_EQ(dom0().set_perms(home, "n" + std::to_string(kGuest)), kOk);
    FakeGuest guest(machine_.machine(), kGuest);
    EXPECT_EQ(dom0().ask(kIntroduce, guest.introduction()), kOk);
    return guest;
  }
  static std::string ask(FakeGuest& guest, std::uint32_t type,
                         std::initializer_list<std::string_view> strings, std::uint32_t tx = 0) {
    return answer(guest.call(type, zstrings(strings), tx));
  }

  [[nodiscard]] std::string text() const { return support::contents(file_); }
  /// What the last group stands for in each line that is `pattern`, in order.
  [[nodiscard]] std::vector<std::string> found(const std::string& pattern) const {
    const std::string all = text();
    const std::regex line("(^|\n)" + pattern + "(?=\n)");
    std::vector<std::string> last;
    for (std::sregex_iterator at(all.begin(), all.end(), line), end; at != end; ++at) {
      last.push_back(at->str(at->size() - 1));
    }
    return last;
  }
  /// A line may come a moment after the answer that it is about.
  [[nodiscard]] bool has(const std::string& pattern, std::size_t lines = 1) const {
    return eventually([&] { return found(pattern).size() >= lines; });
  }

  [[nodiscard]] VxenstoredProcess& daemon() { return *daemon_; }
  [[nodiscard]] Client& dom0() { return *dom0_; }

 private:
  TempDir dir_{"/dev/shm"};
  std::string file_ = dir_.path() + "/trace";
  FakeMachine machine_;
  std::optional<VxenstoredProcess> daemon_;
  std::optional<Client> dom0_;
};

TEST_F(TraceLines, I10_EachWatchThatWasMadeIsDestroyedOnce) {
  start({"obj"});
  {
    Client client(daemon().socket_path());
    ASSERT_EQ(client.watch("/w", "unwatched"), kOk);
    ASSERT_EQ(client.unwatch("/w", "unwatched"), kOk);
    EXPECT_EQ(found("obj: DESTROY watch (.*)").size(), 1U);
    ASSERT_EQ(client.watch("/w", "reset"), kOk);
    ASSERT_EQ(client.ask(kResetWatches, ""), kOk);
    EXPECT_EQ(found("obj: DESTROY watch (.*)").size(), 2U);
    ASSERT_EQ(client.watch("/w", "left"), kOk);
    ASSERT_EQ(client.watch("/w", "left too"), kOk);
  }
  ASSERT_TRUE(has("obj: DESTROY watch (.*)", 4)) << text();
  auto made = found("obj: CREATE watch (.*)");
  auto gone = found("obj: DESTROY watch (.*)");
  EXPECT_EQ(made.size(), 4U);
  std::sort(made.begin(), made.end());
  std::sort(gone.begin(), gone.end());
  EXPECT_EQ(made, gone);
}

TEST_F(TraceLines, I10_ObjectsThatOutliveTheDaemonAreMadeAnew) {
  start({"obj"});
  FakeGuest guest = introduce();
  ASSERT_EQ(ask(guest, kWatch, {"key", "t"}), kOk);
  ASSERT_EQ(found("obj: CREATE watch (.*)").size(), 1U);
  daemon().restart();
  EXPECT_EQ(found("obj: CREATE watch (.*)").size(), 2U);
  ASSERT_EQ(ask(guest, kUnwatch, {"key", "t"}), kOk);
  EXPECT_EQ(found("obj: DESTROY watch (.*)"),
            std::vector<std::string>{found("obj: CREATE watch (.*)").back()});
}

TEST_F(TraceLines, I10_AccLinesSayWhatADomainUses) {
  start({"acc"});
  FakeGuest guest = introduce();
  EXPECT_TRUE(has("acc: domain 5 nodes 1 \\(\\+1\\)"));
  ASSERT_EQ(ask(guest, kMkdir, {"key"}), kOk);
  ASSERT_EQ(ask(guest, kWatch, {"key", "t"}), kOk);
  const auto tx = static_cast<std::uint32_t>(std::stoul(ask(guest, kTransactionStart, {""})));
  ASSERT_EQ(ask(guest, kTransactionEnd, {"F"}, tx), kOk);
  ASSERT_EQ(ask(guest, kUnwatch, {"key", "t"}), kOk);
  ASSERT_EQ(ask(guest, kRm, {"key"}), kOk);
  EXPECT_TRUE(has("acc: domain 5 nodes 1 \\(-1\\)"));
  EXPECT_THAT(found("acc: domain 5 nodes (.*)"), ElementsAre("1 (+1)", "2 (+1)", "1 (-1)"));
  EXPECT_THAT(found("acc: domain 5 watches (.*)"), ElementsAre("1 (+1)", "0 (-1)"));
  EXPECT_THAT(found("acc: domain 5 transactions (.*)"), ElementsAre("1 (+1)", "0 (-1)"));
  EXPECT_TRUE(has("acc: domain 5 memory [0-9]+ \\(\\+[0-9]+\\)"));
  EXPECT_TRUE(has("acc: domain 5 outstanding 0 \\(-1\\)"));
}

TEST_F(TraceLines, I10_E13_WrlLinesSayWhoPaysAndWhoWaitsForWhom) {
  start({"wrl"});
  FakeGuest guest = introduce();
  const std::string path = "/local/domain/5/hot";
  for (int i = 0; i < 3; ++i) {
    const auto tx = dom0().start();
    (void)dom0().read(path, tx);
    ASSERT_EQ(ask(guest, kWrite, {"hot", std::to_string(i)}), kOk);
    ASSERT_EQ(dom0().write("/result", "", tx), kOk);
    ASSERT_EQ(dom0().commit(tx), "!EAGAIN");
  }
  EXPECT_EQ(found("wrl: domain 5 charged for commit ([0-9]+), .*; credits left: [0-9]+").size(),
            3U);
  // From its start dom0's next transaction is guarded for 50 ms, in which we may be too slow.
  const std::string waits = "wrl: domain 5 delayed by up to [0-9]+ ms: WRITE .*";
  for (int i = 0; i < 100 && found(waits).empty(); ++i) {
    const auto tx = dom0().start();
    ASSERT_EQ(ask(guest, kWrite, {"hot", "late"}), kOk);
    ASSERT_EQ(dom0().abort(tx), kOk);
  }
  EXPECT_FALSE(found(waits).empty());
}

TEST_F(TraceLines, I10_G5_WrlLinesSayWhyAGuestIsNotRead) {
  start({"wrl"}, {"-Q", "outstanding=1"});
  FakeGuest guest = introduce();
  ASSERT_EQ(dom0().write("/local/domain/5/large", std::string(900, 'x')), kOk);
  // The ring has room for one of both answers.
  for (std::uint32_t id = 1; id <= 2; ++id) guest.send({kRead, id, 0, zstrings({"large"})});
  EXPECT_TRUE(has("wrl: domain 5 throttled: outstanding"));
  EXPECT_TRUE(found("wrl: domain 5 resumed").empty());
  for (std::uint32_t id = 1; id <= 2; ++id) EXPECT_EQ(guest.reply().req_id, id);
  EXPECT_TRUE(has("wrl: domain 5 resumed"));
}

TEST_F(TraceLines, I10_TdbLinesSayWhatEachCommitChanges) {
  start({"tdb"});
  ASSERT_EQ(dom0().write("/a/b", "12345"), kOk);
  ASSERT_EQ(dom0().set_perms("/a/b", "n0 r5"), kOk);
  const auto tx = dom0().start();
  ASSERT_EQ(dom0().write("/a/b", "1", tx), kOk);
  EXPECT_TRUE(found("tdb: [0-9]+ (write .*)").empty()) << "nothing is committed";
  ASSERT_EQ(dom0().commit(tx), kOk);
  ASSERT_EQ(dom0().rm("/a"), kOk);
  EXPECT_THAT(found("tdb: [0-9]+ (.* /a.*)"),
              ElementsAre("create /a 0 bytes", "create /a/b 5 bytes", "perms /a/b",
                          "write /a/b 1 bytes", "rm /a"));
  const auto seqs = found("tdb: ([0-9]+) .* /a.*");
  EXPECT_EQ(std::set<std::string>(seqs.begin(), seqs.end()).size(), 4U) << "four commits";
}

TEST_F(TraceLines, I10_OutLinesSayWhetherAMessageLeftWhole) {
  start({"io"});
  FakeGuest guest = introduce();
  ASSERT_EQ(dom0().write("/local/domain/5/small", "s"), kOk);
  ASSERT_EQ(dom0().write("/local/domain/5/large", std::string(2000, 'x')), kOk);
  ASSERT_EQ(ask(guest, kRead, {"small"}), "s");
  EXPECT_TRUE(has("io: OUT 0x.* \\(d5\\) .* READ \\(s\\)"));
  guest.send({kRead, 77, 0, zstrings({"large"})});
  EXPECT_TRUE(has("io: OUT\\(START\\) 0x.* \\(d5\\) .* READ \\(x{2000}\\)"));
  EXPECT_TRUE(found("io: OUT\\(END\\) .*").empty()) << "the guest has read nothing";
  EXPECT_EQ(guest.reply().payload.size(), 2000U);
  EXPECT_TRUE(has("io: OUT\\(END\\) 0x.* \\(d5\\) .* READ \\(x{2000}\\)"));
  EXPECT_EQ(found("io: OUT\\(START\\) .*").size(), 1U);
  EXPECT_TRUE(found("io: OUT\\(ERR\\) .*").empty());
}

TEST_F(TraceLines, LinesThatTheDiskDoesNotTakeAreCounted) {
  start({"io"});
  EXPECT_THAT(dom0().control({"vxs-status"}), HasSubstr("/trace\ntrace-lines-lost: 0\n"));
  ASSERT_EQ(dom0().control({"logfile", "/dev/full"}), "OK");
  EXPECT_THAT(dom0().control({"vxs-status"}),
              testing::ContainsRegex("trace: /dev/full\ntrace-lines-lost: [1-9]"));
  ASSERT_EQ(dom0().control({"log", "off"}), "OK");
  EXPECT_THAT(dom0().control({"vxs-status"}), HasSubstr("trace: off\n"));
}

TEST_F(TraceLines, I10_A12_AReplyToWhoIsGoneIsAnError) {
  start({"io"});
  daemon().process().signal(SIGSTOP);
  {
    Client hasty(daemon().socket_path());
    hasty.send({kRead, 1, 0, zstrings({"/tool"})});
  }
  daemon().process().signal(SIGCONT);
  EXPECT_TRUE(has("io: OUT\\(ERR\\) 0x.* \\(d0\\) .* READ \\(\\)"));
  EXPECT_EQ(dom0().list("/tool"), "xenstored");
}

}  // namespace
}  // namespace vxs::conformance
