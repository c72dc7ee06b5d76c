// Tests of `vxs export` and `vxs import`, including exchanges of state with the packaged C
// xenstored.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <thread>

#include "protocol/migration/stream_reader.hh"
#include "protocol/migration/stream_writer.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/patience.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"
#include "tests/tools/run_vxs.hh"

namespace vxs::test {
namespace {

using namespace support;
using testing::HasSubstr;
namespace wire = protocol::migration;

void save(const std::string& path, std::string_view bytes) {
  std::ofstream file(path, std::ios::binary | std::ios::trunc);
  file.write(bytes.data(), static_cast<std::streamsize>(bytes.size()));
}

void must(FrameClient& client, std::uint32_t type, const std::string& payload) {
  const Frame reply = client.call(type, payload);
  ASSERT_FALSE(reply.is_error()) << type_name(type) << " " << payload << ": " << reply.error();
}
void write(FrameClient& client, const std::string& path, std::string_view value) {
  must(client, kWrite, zstrings({path}).append(value));
}

/// Returns the xenstore-ls output for all nodes, with values and permissions.
std::string listing(const std::string& rundir) {
  const TempDir dir;
  Command command;
  command.argv = {"/usr/bin/xenstore-ls", "-s", "-f", "-p"};
  require_program(command.argv[0], "apt install xenstore-utils");
  command.env = {{"XENSTORED_RUNDIR", rundir}, {"XENSTORED_PATH", rundir + "/socket"}};
  command.output = dir.path() + "/out";
  ChildProcess child(command);
  const auto status = child.wait(std::chrono::seconds(30));
  const std::string out = support::contents(dir.path() + "/out");
  EXPECT_EQ(status, 0) << out;
  return out;
}

std::string home(std::uint32_t domid) { return "/local/domain/" + std::to_string(domid); }

/// Writes the nodes that a toolstack creates for a domain. `vxs import` uses them to identify the
/// domain.
void make_home(WireClient& dom0, const fakexen::Domain& domain) {
  std::string uuid;
  for (std::size_t i = 0; i < domain.handle.size(); ++i) {
    std::array<char, 3> digits{};
    std::snprintf(digits.data(), digits.size(), "%02x", domain.handle[i]);
    if (i == 4 || i == 6 || i == 8 || i == 10) uuid += '-';
    uuid += digits.data();
  }
  const std::string path = home(domain.domid);
  const std::string id = std::to_string(domain.domid);
  must(dom0, kMkdir, zstrings({path}));
  must(dom0, kSetPerms, zstrings({path, "n0", "r" + id}));
  write(dom0, path + "/vm", "/vm/" + uuid);
  write(dom0, path + "/store/port", std::to_string(domain.store_port));
  write(dom0, path + "/store/ring-ref", "1044476");
  must(dom0, kMkdir, zstrings({path + "/data"}));
  must(dom0, kSetPerms, zstrings({path + "/data", "n" + id}));
}

/// Returns a copy of `stream` with `modify` applied to each record.
std::string changed(const std::string& stream, const std::function<void(wire::Record&)>& change) {
  std::string out;
  auto reader = wire::StreamReader::open(stream);
  EXPECT_TRUE(reader);
  wire::StreamWriter writer(out, reader->version());
  for (;;) {
    auto record = reader->next();
    EXPECT_TRUE(record);
    if (!record) return out;
    change(*record);
    EXPECT_TRUE(writer.put(*record));
    if (std::holds_alternative<wire::End>(*record)) return out;
  }
}

class StreamTest : public testing::Test {
 protected:
  [[nodiscard]] static Outcome vxs(const std::string& rundir, std::vector<std::string> arguments) {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", rundir}, {"XENSTORED_PATH", ""}});
  }
  static void forget_state(const VxenstoredProcess& ours) {
    std::filesystem::remove_all(ours.state_dir());
    std::filesystem::remove_all(ours.journal_dir());
  }

  TempDir files_{"/dev/shm"};
  std::string file_ = files_.path() + "/stream";
};

/// Runs the packaged C xenstored on a fake machine with guests 5 and 6. Its state is captured
/// through a live update to a script that only copies the state file.
class StockToOurs : public StreamTest {
 protected:
  void SetUp() override {
    VxenstoredOptions options;
    options.machine = machine_.dir();
    options.parent_dir = "/dev/shm";
    ours_.emplace(std::move(options));
    ASSERT_TRUE(ours_->terminate());
    forget_state(*ours_);
    stock_.emplace(StockDaemon::start_c(rundir_.path(), "", machine_.dir()));
    WireClient dom0(stock_->socket_path());
    for (const std::uint32_t domid : {5U, 6U}) {
      const auto domain = machine_.create_domain(domid);
      make_home(dom0, domain);
      guests_.emplace_back(machine_.machine(), domid);
      must(dom0, kIntroduce, guests_.back().introduction());
    }
  }

  /// Saves the state of C xenstored to `file_`, which terminates the daemon. `client` requests the
  /// live update, so the stream's pending reply is addressed to it.
  void dump(WireClient& client) {
    const std::string script = files_.path() + "/take";
    save(script, "#!/bin/sh\ncd \"$XENSTORED_RUNDIR\" && cp state_dump copy && mv copy dump\n");
    std::filesystem::permissions(script, std::filesystem::perms::owner_all);
    must(client, kControl, zstrings({"live-update", "-f", script}));
    client.send({kControl, 7, 0, zstrings({"live-update", "-s"})});
    const std::string dump = rundir_.path() + "/dump";
    ASSERT_TRUE(support::eventually([&] { return std::filesystem::exists(dump); }));
    std::filesystem::rename(dump, file_);
    (void)stock_->process().wait(support::kPatience);
  }

  FakeMachine machine_;
  TempDir rundir_{"/dev/shm"};
  std::optional<VxenstoredProcess> ours_;
  std::optional<StockDaemon> stock_;
  std::vector<FakeGuest> guests_;
};

TEST_F(StockToOurs, H8_PreservesTreeGuestsAndWatches) {
  WireClient dom0(stock_->socket_path());
  FakeGuest& five = guests_[0];
  write(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  write(dom0, "/tool/z/deep", "");
  write(dom0, "/tool/a", "after z");
  must(dom0, kSetPerms, zstrings({"/tool/a", "b0", "r5", "w6", "n77"}));  // dom77 does not exist.
  must(dom0, kSetPerms, zstrings({"@releaseDomain", "n0", "r5"}));
  must(dom0, kSetTarget, zstrings({"6", "5"}));
  must(dom0, kWatch, zstrings({"/tool", "dom0"}));
  write(five, "data/mine", "five");
  must(five, kSetPerms, zstrings({"data/mine", "n5", "r6"}));
  must(five, kWatch, zstrings({"data", "relative"}));
  must(five, kWatch, zstrings({home(5) + "/data/mine", "absolute"}));
  (void)five.drain();
  const std::string before = listing(rundir_.path());
  dump(dom0);
  const char* const accept = std::getenv("VXS_ACCEPT");
  if (accept != nullptr && std::string_view(accept) == "1") {
    save(required_env("VXS_SOURCE_DIR") + "/tests/protocol/migration/golden/xenstored-4.17.bin",
         support::contents(file_));
  }

  const Outcome run = vxs(ours_->dir(), {"import", "--json", file_});
  ASSERT_EQ(run.exit_code, 0) << run.out << run.err;
  const auto json = nlohmann::json::parse(run.out);
  EXPECT_EQ(json["stream_version"], 1);
  EXPECT_EQ(json["rings"], 3);
  EXPECT_EQ(json["watches"], 2);
  EXPECT_EQ(json["notes"], nlohmann::json({"dropped 1 socket connection"})) << run.out;

  ours_->restart();
  EXPECT_EQ(listing(ours_->dir()), before);
  EXPECT_THAT(before, HasSubstr("data/mine = \"five\"   (n5,r6)"));
  WireClient again(ours_->socket_path());
  EXPECT_EQ(again.call(kIsDomainIntroduced, zstrings({"5"})).payload, zstrings({"T"}));
  EXPECT_EQ(again.call(kGetPerms, zstrings({"@releaseDomain"})).payload, zstrings({"n0", "r5"}));

  // The guests are unaffected: dom5 can read its nodes, dom6 can act on behalf of its target dom5,
  // and the watches fire.
  (void)five.drain(std::chrono::milliseconds(100));
  EXPECT_EQ(five.call(kRead, zstrings({"data/mine"})).payload, "five");
  EXPECT_EQ(five.call(kRead, zstrings({"/tool/binary"})).error(), "EACCES");
  EXPECT_EQ(five.call(kRead, zstrings({"/tool/a"})).payload, "after z");
  write(guests_[1], home(5) + "/data/mine", "by six");
  EXPECT_THAT(five.drain(std::chrono::milliseconds(100)),
              testing::UnorderedElementsAre(Event{"data/mine", "relative"},
                                            Event{home(5) + "/data/mine", "absolute"}));
  // XSA-417: a permission entry for a nonexistent domain must not take effect when that domain is
  // created later.
  const auto late = machine_.create_domain(77);
  FakeGuest late_guest(machine_.machine(), 77);
  must(again, kIntroduce, late_guest.introduction());
  EXPECT_EQ(late.domid, 77U);
  must(again, kSetPerms, zstrings({"/tool/z", "n0", "r77"}));
  EXPECT_EQ(late_guest.call(kRead, zstrings({"/tool/z"})).payload, "");
  EXPECT_EQ(late_guest.call(kRead, zstrings({home(5) + "/data/mine"})).error(), "EACCES");
}

TEST_F(StockToOurs, H8_DoesNotGuessDomainIdentityWithoutToolstackNodes) {
  WireClient dom0(stock_->socket_path());
  must(dom0, kRm, zstrings({home(6) + "/store"}));
  must(dom0, kRm, zstrings({home(5) + "/vm"}));
  write(guests_[0], "data/mine", "five");
  write(guests_[1], "data/mine", "six");
  dump(dom0);
  const Outcome run = vxs(ours_->dir(), {"import", file_});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(run.out, HasSubstr("dom5: cannot identify the domain"));
  EXPECT_THAT(run.out, HasSubstr("dom6: cannot find the ring's event channel"));
  ours_->restart();
  WireClient again(ours_->socket_path());
  EXPECT_EQ(again.call(kRead, zstrings({home(5) + "/data/mine"})).error(), "ENOENT");
  EXPECT_EQ(again.call(kRead, zstrings({home(6) + "/data/mine"})).payload, "six");
  EXPECT_EQ(again.call(kIsDomainIntroduced, zstrings({"6"})).payload, zstrings({"F"}));
}

// Regression test: the daemon does not get unique domain IDs from Xen, so it treated every imported
// domain that had one as destroyed.
TEST_F(StockToOurs, Bug_H9_PreservesDomainsWithUniqueId) {
  WireClient dom0(stock_->socket_path());
  for (FakeGuest& guest : guests_) write(guest, "data/mine", "its own");
  must(guests_[0], kWatch, zstrings({"data", "token"}));
  (void)guests_[0].drain();
  const std::string before = listing(rundir_.path());
  dump(dom0);
  // Add unique IDs, as C xenstored does since 4.21, including for the domain that it runs in.
  save(file_, changed(support::contents(file_), [](wire::Record& record) {
         auto* one = std::get_if<wire::Connection>(&record);
         if (one == nullptr) return;
         const auto* ring = std::get_if<wire::RingSpec>(&one->spec);
         if (ring != nullptr) one->unique_id = 0x1122334455667700 + ring->domid;
       }));
  const Outcome run = vxs(ours_->dir(), {"import", file_});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  for (const char* const daemon : {"first start", "second start"}) {
    SCOPED_TRACE(daemon);
    ours_->restart();
    EXPECT_EQ(listing(ours_->dir()), before);
    for (FakeGuest& guest : guests_) {
      EXPECT_EQ(guest.call(kRead, zstrings({"data/mine"})).payload, "its own");
    }
    (void)guests_[0].drain(std::chrono::milliseconds(100));
    write(guests_[0], "data/mine", "its own");
    EXPECT_THAT(guests_[0].drain(std::chrono::milliseconds(100)),
                testing::ElementsAre(Event{"data/mine", "token"}));
  }
}

int listen_at(const std::string& path) {
  const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, path.c_str(), sizeof address.sun_path - 1);
  EXPECT_EQ(bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
  EXPECT_EQ(listen(fd, 5), 0);
  const int high = fcntl(fd, F_DUPFD, 100);  // Stay clear of the descriptors that the shell uses.
  close(fd);
  return high;
}

class OursToStock : public StreamTest {
 protected:
  /// Starts the packaged C xenstored from the stream in `file_`.
  StockDaemon start_stock(const FakeMachine& machine) {
    const int fd = listen_at(rundir_.path() + "/socket");
    save(rundir_.path() + "/state_dump",
         changed(support::contents(file_), [fd](wire::Record& record) {
           if (auto* global = std::get_if<wire::Global>(&record)) global->socket_fd = fd;
         }));
    StockDaemon stock = StockDaemon::start_c(rundir_.path(), "", machine.dir(), {"-U"});
    close(fd);
    return stock;
  }

  TempDir rundir_{"/dev/shm"};
};

TEST_F(OursToStock, H8_StockDaemonStartsFromExportedStream) {
  FakeMachine machine;
  const auto five = machine.create_domain(5);
  VxenstoredOptions options;
  options.machine = machine.dir();
  options.parent_dir = "/dev/shm";
  VxenstoredProcess ours(std::move(options));
  WireClient dom0(ours.socket_path());
  make_home(dom0, five);
  must(dom0, kSetFeature, zstrings({"5", "6"}));  // Not allowed after XS_INTRODUCE.
  FakeGuest guest(machine.machine(), 5);
  must(dom0, kIntroduce, guest.introduction());
  write(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  write(dom0, "/tool/z", std::string(2000, 'z'));
  write(dom0, "/tool/a", "after z");
  must(dom0, kSetPerms, zstrings({"/tool/a", "b0", "r5", "n77"}));
  must(dom0, kSetQuota, zstrings({"5", "nodes", "7"}));
  write(guest, "data/mine", "five");
  must(guest, kWatch, zstrings({"data", "token", "1"}));
  const std::string before = listing(ours.dir());
  ours.kill9();  // The state is in the journal.

  const Outcome run = vxs(ours.dir(), {"export", "--stream-version", "1", "--json", file_});
  ASSERT_EQ(run.exit_code, 0) << run.out << run.err;
  const auto json = nlohmann::json::parse(run.out);
  std::vector<std::string> sentences;
  for (const auto& loss : json["losses"]) sentences.push_back(loss["message"]);
  EXPECT_THAT(sentences, testing::UnorderedElementsAre(
                             testing::MatchesRegex(
                                 "dom5, connection [0-9]+: the watch on "
                                 "/local/domain/5/data \\(token token\\) loses its depth of 1.*"),
                             "dom5: the quota nodes = 7 requires C xenstored 4.22 or later",
                             "dom5: the feature setting (6) is lost"));

  StockDaemon stock = start_stock(machine);
  EXPECT_EQ(listing(rundir_.path()), before);
  WireClient there(stock.socket_path());
  EXPECT_EQ(there.call(kRead, zstrings({"/tool/binary"})).payload, std::string("a\0b\xff", 4));
  EXPECT_EQ(there.call(kIsDomainIntroduced, zstrings({"5"})).payload, zstrings({"T"}));
}

TEST_F(OursToStock, H8_StockDaemonAcceptsStateExportedWithoutXen) {
  VxenstoredProcess ours({.parent_dir = "/dev/shm"});
  WireClient dom0(ours.socket_path());
  write(dom0, "/a/b/c", "value");
  ASSERT_TRUE(ours.terminate());
  ASSERT_EQ(vxs(ours.dir(), {"export", "--stream-version", "1", file_}).exit_code, 0);
  FakeMachine machine;
  StockDaemon stock = start_stock(machine);
  EXPECT_EQ(WireClient(stock.socket_path()).call(kRead, zstrings({"/a/b/c"})).payload, "value");
}

TEST_F(StreamTest, ExportAndImportRoundTrip) {
  VxenstoredProcess ours({.parent_dir = "/dev/shm"});
  WireClient dom0(ours.socket_path());
  write(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  must(dom0, kSetPerms, zstrings({"/tool/binary", "r3", "w4"}));
  must(dom0, kControl, zstrings({"quota", "set", "nodes", "1234"}));
  const std::string before = listing(ours.dir());
  // Export while the daemon is running. An export after shutdown must be identical.
  const Outcome live = vxs(ours.dir(), {"export", file_});
  ASSERT_EQ(live.exit_code, 0) << live.err;
  EXPECT_THAT(live.out, testing::ContainsRegex(" at #[0-9]+ to .* \\(stream version 2\\)"));
  const std::string bytes = support::contents(file_);
  EXPECT_EQ(std::filesystem::status(file_).permissions(),
            std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
  ASSERT_TRUE(ours.terminate());
  ASSERT_EQ(vxs(ours.dir(), {"export", file_}).exit_code, 0);
  EXPECT_EQ(support::contents(file_), bytes);
  EXPECT_FALSE(std::filesystem::exists(file_ + ".tmp"));

  forget_state(ours);
  const Outcome run = vxs(ours.dir(), {"import", file_});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  ours.restart();
  EXPECT_EQ(listing(ours.dir()), before);
  WireClient again(ours.socket_path());
  EXPECT_THAT(again.call(kControl, zstrings({"quota"})).payload, HasSubstr("1234"));
  write(again, "/tool/after", "x");
  // The history starts with the imported state.
  Outcome after;
  EXPECT_TRUE(support::eventually([&] {
    after = vxs(ours.dir(), {"at", "now", "read", "/tool/after"});
    return after.out == "x\n";
  })) << after.err;
  EXPECT_EQ(vxs(ours.dir(), {"at", "now", "read", "/tool/binary"}).out, "a\\0b\\xff\n");
  EXPECT_EQ(vxs(ours.dir(), {"fsck"}).exit_code, 0);
}

TEST_F(StreamTest, ImportRefusesToOverwriteExistingState) {
  VxenstoredProcess ours({.parent_dir = "/dev/shm"});
  ASSERT_EQ(vxs(ours.dir(), {"export", file_}).exit_code, 0);
  const Outcome beside = vxs(ours.dir(), {"import", file_});
  EXPECT_EQ(beside.exit_code, 1);
  EXPECT_THAT(beside.err, HasSubstr(ours.journal_dir() + " is not empty"));
  ASSERT_TRUE(ours.terminate());
  std::filesystem::remove_all(ours.journal_dir());
  EXPECT_THAT(vxs(ours.dir(), {"import", file_}).err, HasSubstr("history.git is not empty"));
  std::filesystem::remove_all(ours.state_dir());
  // A hot swap that cannot read its stream leaves only this lock file behind.
  std::filesystem::create_directory(files_.path() + "/j");
  std::ofstream(files_.path() + "/j/.lock") << "";
  EXPECT_EQ(vxs(ours.dir(), {"import", "--journal-dir", files_.path() + "/j", file_}).exit_code, 0);
  EXPECT_EQ(vxs(ours.dir(), {"import", "--journal-dir", files_.path() + "/j", file_}).exit_code, 1);
}

// The journal directory of such a daemon contains no state.
TEST_F(StreamTest, ImportRefusesWhileMemoryOnlyDaemonRuns) {
  const VxenstoredProcess other({.parent_dir = "/dev/shm"});
  ASSERT_EQ(vxs(other.dir(), {"export", file_}).exit_code, 0);
  const VxenstoredProcess ours(
      {.args = {"--durability", "memory", "--history", "off"}, .parent_dir = "/dev/shm"});
  const Outcome beside = vxs(ours.dir(), {"import", file_});
  EXPECT_EQ(beside.exit_code, 1);
  EXPECT_THAT(beside.err, HasSubstr("in use by pid " + std::to_string(ours.pid())));
}

TEST_F(StreamTest, InvalidStreamErrorIncludesRecordAndOffset) {
  save(file_, "xenstore");
  const std::string rundir = files_.path();
  const Outcome cut = vxs(rundir, {"import", file_});
  EXPECT_EQ(cut.exit_code, 3);
  EXPECT_THAT(cut.err, HasSubstr("stream header, byte 8: stream is truncated"));
  EXPECT_EQ(vxs(rundir, {"import", files_.path() + "/none"}).exit_code, 3);
  EXPECT_FALSE(std::filesystem::exists(rundir + "/journal"));
}

TEST_F(StreamTest, DashMeansStandardOutputAndInput) {
  VxenstoredProcess ours({.parent_dir = "/dev/shm"});
  WireClient dom0(ours.socket_path());
  write(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  ASSERT_TRUE(ours.terminate());
  ASSERT_EQ(vxs(ours.dir(), {"export", file_}).exit_code, 0);
  const Outcome piped = vxs(ours.dir(), {"export", "-"});
  EXPECT_EQ(piped.exit_code, 0);
  EXPECT_EQ(piped.out, support::contents(file_));
  EXPECT_THAT(piped.err, HasSubstr("to standard output"));

  const std::string source = "XENSTORED_PATH= XENSTORED_RUNDIR=" + ours.dir() + ' ' + vxs_binary();
  const std::string target =
      "XENSTORED_PATH= XENSTORED_RUNDIR=" + files_.path() + ' ' + vxs_binary();
  ASSERT_EQ(std::system((source + " export - | " + target + " import -").c_str()), 0);
  EXPECT_THAT(vxs(files_.path(), {"export", "-"}).out, HasSubstr(std::string("a\0b\xff", 4)));
  EXPECT_EQ(std::system((source + " export - >/dev/full; [ $? -eq 3 ]").c_str()), 0);
}

TEST_F(StreamTest, DashRefusesTerminal) {
  for (const char* const command : {"export", "import"}) {
    const Outcome run = run_vxs_on_terminal({command, "-"}, {{"XENSTORED_RUNDIR", files_.path()}});
    EXPECT_EQ(run.exit_code, 2) << command;
    EXPECT_THAT(run.out, HasSubstr("a terminal: redirect standard"));
  }
}

TEST_F(StreamTest, ExportFailsWithoutJournal) {
  const Outcome run = vxs(files_.path(), {"export", file_});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("cannot export: no journal in "));
  EXPECT_FALSE(std::filesystem::exists(file_));
  EXPECT_EQ(vxs(files_.path(), {"export", "--stream-version", "3", file_}).exit_code, 2);
}

TEST_F(StreamTest, ExportRefusesWhileMemoryOnlyDaemonRuns) {
  VxenstoredProcess ours({.args = {"--durability", "memory"}, .parent_dir = "/dev/shm"});
  WireClient dom0(ours.socket_path());
  write(dom0, "/a", "value");
  const Outcome run = vxs(ours.dir(), {"export", file_});
  EXPECT_EQ(run.exit_code, 3);
  EXPECT_THAT(run.err, HasSubstr("stop the daemon first"));
  ASSERT_TRUE(ours.terminate());
  EXPECT_EQ(vxs(ours.dir(), {"export", file_}).exit_code, 0);
}

}  // namespace
}  // namespace vxs::test
