// End-to-end tests for each kind of line in the trace file. The line format is unit-tested in
// tests/unit/daemon/logging/trace_test.cc. IDs in test names refer to
// docs/internals/conformance.md.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <csignal>
#include <regex>
#include <set>

#include "tests/integration/conformance/fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/status_field.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::conformance {
namespace {

constexpr std::uint32_t kGuest = 5;

class TraceLines : public testing::Test {
 protected:
  /// Starts a daemon on a fake Xen host with only the trace switches in `kinds` enabled.
  void start(std::initializer_list<std::string_view> kinds, std::vector<std::string> args = {}) {
    args.insert(args.end(), {"-T", file_, "--trace-control=-obj", "--trace-control=-io"});
    for (const auto kind : kinds) args.push_back("--trace-control=+" + std::string(kind));
    daemon_.emplace(VxenstoredOptions{
        .args = std::move(args), .parent_dir = "/dev/shm", .machine = machine_.dir()});
    dom0_.emplace(daemon_->socket_path());
  }
  /// Creates and introduces a guest that owns its domain path.
  FakeGuest introduce() {
    machine_.create_domain(kGuest);
    const std::string domain_path = "/local/domain/" + std::to_string(kGuest);
    EXPECT_EQ(dom0().mkdir(domain_path), kOk);
    EXPECT_EQ(dom0().set_perms(domain_path, "n" + std::to_string(kGuest)), kOk);
    FakeGuest guest(machine_.machine(), kGuest);
    EXPECT_EQ(dom0().request(kIntroduce, guest.introduce_payload()), kOk);
    return guest;
  }
  static std::string request(FakeGuest& guest, std::uint32_t type,
                             std::initializer_list<std::string_view> strings,
                             std::uint32_t tx = 0) {
    return payload_or_error(guest.call(type, zstrings(strings), tx));
  }

  [[nodiscard]] std::string text() const { return support::contents(file_); }
  /// Returns the last capture group of each trace line that matches `pattern`, in order.
  [[nodiscard]] std::vector<std::string> find_matches(const std::string& pattern) const {
    const std::string trace = text();
    const std::regex line("(^|\n)" + pattern + "(?=\n)");
    std::vector<std::string> captures;
    for (std::sregex_iterator match(trace.begin(), trace.end(), line), end; match != end; ++match) {
      captures.push_back(match->str(match->size() - 1));
    }
    return captures;
  }
  /// Waits until at least `lines` lines match `pattern`. A line may be written shortly after the
  /// corresponding reply is sent.
  [[nodiscard]] bool wait_for_lines(const std::string& pattern, std::size_t lines = 1) const {
    return eventually([&] { return find_matches(pattern).size() >= lines; });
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

TEST_F(TraceLines, I10_EachCreatedWatchIsDestroyedOnce) {
  start({"obj"});
  {
    Client client(daemon().socket_path());
    ASSERT_EQ(client.watch("/w", "unwatched"), kOk);
    ASSERT_EQ(client.unwatch("/w", "unwatched"), kOk);
    EXPECT_EQ(find_matches("obj: DESTROY watch (.*)").size(), 1U);
    ASSERT_EQ(client.watch("/w", "reset"), kOk);
    ASSERT_EQ(client.request(kResetWatches, ""), kOk);
    EXPECT_EQ(find_matches("obj: DESTROY watch (.*)").size(), 2U);
    ASSERT_EQ(client.watch("/w", "active 1"), kOk);
    ASSERT_EQ(client.watch("/w", "active 2"), kOk);
  }
  ASSERT_TRUE(wait_for_lines("obj: DESTROY watch (.*)", 4)) << text();
  auto created = find_matches("obj: CREATE watch (.*)");
  auto destroyed = find_matches("obj: DESTROY watch (.*)");
  EXPECT_EQ(created.size(), 4U);
  std::sort(created.begin(), created.end());
  std::sort(destroyed.begin(), destroyed.end());
  EXPECT_EQ(created, destroyed);
}

TEST_F(TraceLines, I10_RestoredObjectsAreTracedAsCreated) {
  start({"obj"});
  FakeGuest guest = introduce();
  ASSERT_EQ(request(guest, kWatch, {"key", "t"}), kOk);
  ASSERT_EQ(find_matches("obj: CREATE watch (.*)").size(), 1U);
  daemon().restart();
  EXPECT_EQ(find_matches("obj: CREATE watch (.*)").size(), 2U);
  ASSERT_EQ(request(guest, kUnwatch, {"key", "t"}), kOk);
  EXPECT_EQ(find_matches("obj: DESTROY watch (.*)"),
            std::vector<std::string>{find_matches("obj: CREATE watch (.*)").back()});
}

TEST_F(TraceLines, I10_AccLinesReportDomainUsage) {
  start({"acc"});
  FakeGuest guest = introduce();
  EXPECT_TRUE(wait_for_lines("acc: domain 5 nodes 1 \\(\\+1\\)"));
  ASSERT_EQ(request(guest, kMkdir, {"key"}), kOk);
  ASSERT_EQ(request(guest, kWatch, {"key", "t"}), kOk);
  const auto tx = static_cast<std::uint32_t>(std::stoul(request(guest, kTransactionStart, {""})));
  ASSERT_EQ(request(guest, kTransactionEnd, {"F"}, tx), kOk);
  ASSERT_EQ(request(guest, kUnwatch, {"key", "t"}), kOk);
  ASSERT_EQ(request(guest, kRm, {"key"}), kOk);
  EXPECT_TRUE(wait_for_lines("acc: domain 5 nodes 1 \\(-1\\)"));
  EXPECT_THAT(find_matches("acc: domain 5 nodes (.*)"), ElementsAre("1 (+1)", "2 (+1)", "1 (-1)"));
  EXPECT_THAT(find_matches("acc: domain 5 watches (.*)"), ElementsAre("1 (+1)", "0 (-1)"));
  EXPECT_THAT(find_matches("acc: domain 5 transactions (.*)"), ElementsAre("1 (+1)", "0 (-1)"));
  EXPECT_TRUE(wait_for_lines("acc: domain 5 memory [0-9]+ \\(\\+[0-9]+\\)"));
  EXPECT_TRUE(wait_for_lines("acc: domain 5 outstanding 0 \\(-1\\)"));
}

TEST_F(TraceLines, I10_E13_WrlLinesReportChargesAndDelays) {
  start({"wrl"});
  FakeGuest guest = introduce();
  const std::string path = "/local/domain/5/hot";
  for (int i = 0; i < 3; ++i) {
    const auto tx = dom0().start();
    (void)dom0().read(path, tx);
    ASSERT_EQ(request(guest, kWrite, {"hot", std::to_string(i)}), kOk);
    ASSERT_EQ(dom0().write("/result", "", tx), kOk);
    ASSERT_EQ(dom0().commit(tx), "!EAGAIN");
  }
  EXPECT_EQ(
      find_matches("wrl: domain 5 charged for commit ([0-9]+), .*; credits left: [0-9]+").size(),
      3U);
  // dom0's next transaction is protected for only 50 ms after it starts. Retry, because a slow test
  // run can miss this window.
  const std::string delay_pattern = "wrl: domain 5 delayed by up to [0-9]+ ms: WRITE .*";
  for (int i = 0; i < 100 && find_matches(delay_pattern).empty(); ++i) {
    const auto tx = dom0().start();
    ASSERT_EQ(request(guest, kWrite, {"hot", "late"}), kOk);
    ASSERT_EQ(dom0().abort(tx), kOk);
  }
  EXPECT_FALSE(find_matches(delay_pattern).empty());
}

TEST_F(TraceLines, I10_G5_WrlLinesReportThrottlingReason) {
  start({"wrl"}, {"-Q", "outstanding=1"});
  FakeGuest guest = introduce();
  ASSERT_EQ(dom0().write("/local/domain/5/large", std::string(900, 'x')), kOk);
  // Only one of the two replies fits into the ring.
  for (std::uint32_t id = 1; id <= 2; ++id) guest.send({kRead, id, 0, zstrings({"large"})});
  EXPECT_TRUE(wait_for_lines("wrl: domain 5 throttled: outstanding"));
  EXPECT_TRUE(find_matches("wrl: domain 5 resumed").empty());
  for (std::uint32_t id = 1; id <= 2; ++id) EXPECT_EQ(guest.reply().req_id, id);
  EXPECT_TRUE(wait_for_lines("wrl: domain 5 resumed"));
}

TEST_F(TraceLines, I10_TdbLinesReportCommittedChanges) {
  start({"tdb"});
  ASSERT_EQ(dom0().write("/a/b", "12345"), kOk);
  ASSERT_EQ(dom0().set_perms("/a/b", "n0 r5"), kOk);
  const auto tx = dom0().start();
  ASSERT_EQ(dom0().write("/a/b", "1", tx), kOk);
  EXPECT_TRUE(find_matches("tdb: [0-9]+ (write .*)").empty()) << "nothing has been committed yet";
  ASSERT_EQ(dom0().commit(tx), kOk);
  ASSERT_EQ(dom0().rm("/a"), kOk);
  EXPECT_THAT(find_matches("tdb: [0-9]+ (.* /a.*)"),
              ElementsAre("create /a 0 bytes", "create /a/b 5 bytes", "perms /a/b",
                          "write /a/b 1 bytes", "rm /a"));
  const auto seqs = find_matches("tdb: ([0-9]+) .* /a.*");
  EXPECT_EQ(std::set<std::string>(seqs.begin(), seqs.end()).size(), 4U) << "four commits";
}

TEST_F(TraceLines, I10_OutLinesReportPartialSends) {
  start({"io"});
  FakeGuest guest = introduce();
  ASSERT_EQ(dom0().write("/local/domain/5/small", "s"), kOk);
  ASSERT_EQ(dom0().write("/local/domain/5/large", std::string(2000, 'x')), kOk);
  ASSERT_EQ(request(guest, kRead, {"small"}), "s");
  EXPECT_TRUE(wait_for_lines("io: OUT 0x.* \\(d5\\) .* READ \\(s\\)"));
  guest.send({kRead, 77, 0, zstrings({"large"})});
  EXPECT_TRUE(wait_for_lines("io: OUT\\(START\\) 0x.* \\(d5\\) .* READ \\(x{2000}\\)"));
  EXPECT_TRUE(find_matches("io: OUT\\(END\\) .*").empty())
      << "the guest has not read the reply yet";
  EXPECT_EQ(guest.reply().payload.size(), 2000U);
  EXPECT_TRUE(wait_for_lines("io: OUT\\(END\\) 0x.* \\(d5\\) .* READ \\(x{2000}\\)"));
  EXPECT_EQ(find_matches("io: OUT\\(START\\) .*").size(), 1U);
  EXPECT_TRUE(find_matches("io: OUT\\(ERR\\) .*").empty());
}

TEST_F(TraceLines, CountsLinesLostToWriteErrors) {
  const auto status = [&](const char* key) {
    return support::status_field(dom0().control({"vxs-status"}), key);
  };
  start({"io"});
  EXPECT_THAT(status("trace-file"), testing::EndsWith("/trace"));
  EXPECT_EQ(status("trace-lines-lost"), "0");
  // Writes to a FIFO fail once its reader has gone.
  const std::string fifo = daemon().dir() + "/fifo";
  ASSERT_EQ(::mkfifo(fifo.c_str(), 0600), 0);
  const int reader = ::open(fifo.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  ASSERT_EQ(dom0().control({"logfile", fifo}), "OK");
  ::close(reader);
  EXPECT_EQ(status("trace-file"), fifo);
  EXPECT_GT(std::stoi(status("trace-lines-lost")), 0);
  ASSERT_EQ(dom0().control({"log", "off"}), "OK");
  EXPECT_EQ(status("trace-file"), "");
}

TEST_F(TraceLines, I10_A12_ReplyToDisconnectedClientIsTracedAsError) {
  start({"io"});
  daemon().stop_daemon();
  {
    Client short_lived(daemon().socket_path());
    short_lived.send({kRead, 1, 0, zstrings({"/tool"})});
  }
  daemon().resume_daemon();
  EXPECT_TRUE(wait_for_lines("io: OUT\\(ERR\\) 0x.* \\(d0\\) .* READ \\(\\)"));
  EXPECT_EQ(dom0().list("/tool"), "xenstored");
}

}  // namespace
}  // namespace vxs::conformance
