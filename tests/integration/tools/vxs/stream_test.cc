// Tests of `vxs export` and `vxs import`, including exchanges of state with the packaged C
// xenstored.
//
// IDs in test names, such as H8, refer to docs/internals/conformance.md.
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

#include "daemon/process/file_lock.hh"
#include "store/migration/stream/stream_reader.hh"
#include "store/migration/stream/stream_writer.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using testing::HasSubstr;
namespace wire = store::migration::stream;

void write_file(const std::string& path, std::string_view bytes) {
  std::ofstream file(path, std::ios::binary | std::ios::trunc);
  file.write(bytes.data(), static_cast<std::streamsize>(bytes.size()));
}

void call_ok(FrameClient& client, std::uint32_t type, const std::string& payload) {
  const Frame reply = client.call(type, payload);
  ASSERT_FALSE(reply.is_error()) << type_name(type) << " " << payload << ": " << reply.error();
}
void write_ok(FrameClient& client, const std::string& path, std::string_view value) {
  call_ok(client, kWrite, zstrings({path}).append(value));
}

/// Returns the xenstore-ls output for all nodes, with values and permissions.
std::string list_nodes(const std::string& rundir) {
  const TempDir dir;
  Command command;
  command.argv = {"/usr/bin/xenstore-ls", "-s", "-f", "-p"};
  support::require_package("xenstore-utils", "command -v xenstore-ls");
  command.env = {{"XENSTORED_RUNDIR", rundir}, {"XENSTORED_PATH", rundir + "/socket"}};
  command.output = dir.path() + "/out";
  ChildProcess child(command);
  const auto status = child.wait(support::kDefaultTimeout);
  const std::string out = support::contents(dir.path() + "/out");
  EXPECT_EQ(status, 0) << out;
  return out;
}

std::string domain_path(std::uint32_t domid) { return "/local/domain/" + std::to_string(domid); }

/// Writes the nodes that a toolstack creates for a domain. `vxs import` uses them to identify the
/// domain.
void create_domain_nodes(WireClient& dom0, const fakexen::Domain& domain) {
  std::string uuid;
  for (std::size_t i = 0; i < domain.handle.size(); ++i) {
    std::array<char, 3> digits{};
    std::snprintf(digits.data(), digits.size(), "%02x", domain.handle[i]);
    if (i == 4 || i == 6 || i == 8 || i == 10) uuid += '-';
    uuid += digits.data();
  }
  const std::string path = domain_path(domain.domid);
  const std::string id = std::to_string(domain.domid);
  call_ok(dom0, kMkdir, zstrings({path}));
  call_ok(dom0, kSetPerms, zstrings({path, "n0", "r" + id}));
  write_ok(dom0, path + "/vm", "/vm/" + uuid);
  write_ok(dom0, path + "/store/port", std::to_string(domain.store_port));
  write_ok(dom0, path + "/store/ring-ref", "1044476");
  call_ok(dom0, kMkdir, zstrings({path + "/data"}));
  call_ok(dom0, kSetPerms, zstrings({path + "/data", "n" + id}));
}

/// Returns a copy of `stream` with `modify` applied to each record.
std::string transform_stream(const std::string& stream,
                             const std::function<void(wire::Record&)>& modify) {
  std::string out;
  auto reader = wire::StreamReader::open(stream);
  EXPECT_TRUE(reader);
  wire::StreamWriter writer(out, reader->version());
  for (;;) {
    auto record = reader->next();
    EXPECT_TRUE(record);
    if (!record) return out;
    modify(*record);
    EXPECT_TRUE(writer.put(*record));
    if (std::holds_alternative<wire::End>(*record)) return out;
  }
}

class StreamTest : public testing::Test {
 protected:
  [[nodiscard]] static VxsResult vxs(const std::string& rundir,
                                     std::vector<std::string> arguments) {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", rundir}, {"XENSTORED_PATH", ""}});
  }
  static void remove_state(const VxenstoredProcess& vxenstored) {
    std::filesystem::remove_all(vxenstored.state_dir());
    std::filesystem::remove_all(vxenstored.journal_dir());
  }

  TempDir files_;
  std::string file_ = files_.path() + "/stream";
};

/// Runs the packaged C xenstored on a fake machine with guests 5 and 6. Its state is captured
/// through a live update to a script that only copies the state file.
class ImportFromStock : public StreamTest {
 protected:
  void SetUp() override {
    VxenstoredOptions options;
    options.machine = machine_.dir();
    options.parent_dir = "/dev/shm";
    vxenstored_.emplace(std::move(options));
    ASSERT_TRUE(vxenstored_->terminate());
    remove_state(*vxenstored_);
    stock_.emplace(StockDaemon::start_c(rundir_.path(), "", machine_.dir()));
    WireClient dom0(stock_->socket_path());
    for (const std::uint32_t domid : {5U, 6U}) {
      const auto domain = machine_.create_domain(domid);
      create_domain_nodes(dom0, domain);
      guests_.emplace_back(machine_.machine(), domid);
      call_ok(dom0, kIntroduce, guests_.back().introduce_payload());
    }
  }

  /// Saves the state of C xenstored to `file_`. The daemon exits as a result. `client` requests the
  /// live update, so the stream's pending reply is addressed to that client.
  void dump(WireClient& client) {
    const std::string script = files_.path() + "/save";
    write_file(script,
               "#!/bin/sh\ncd \"$XENSTORED_RUNDIR\" && cp state_dump copy && mv copy dump\n");
    std::filesystem::permissions(script, std::filesystem::perms::owner_all);
    call_ok(client, kControl, zstrings({"live-update", "-f", script}));
    client.send({kControl, 7, 0, zstrings({"live-update", "-s"})});
    const std::string dump = rundir_.path() + "/dump";
    ASSERT_TRUE(support::eventually([&] { return std::filesystem::exists(dump); }));
    std::filesystem::copy_file(dump, file_, std::filesystem::copy_options::overwrite_existing);
    std::filesystem::remove(dump);
    (void)stock_->process().wait(support::kDefaultTimeout);
  }

  FakeMachine machine_;
  TempDir rundir_{"/dev/shm"};
  std::optional<VxenstoredProcess> vxenstored_;
  std::optional<StockDaemon> stock_;
  std::vector<FakeGuest> guests_;
};

TEST_F(ImportFromStock, H8_PreservesTreeGuestsAndWatches) {
  WireClient dom0(stock_->socket_path());
  FakeGuest& dom5 = guests_[0];
  write_ok(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  write_ok(dom0, "/tool/z/deep", "");
  write_ok(dom0, "/tool/a", "after z");
  call_ok(dom0, kSetPerms,
          zstrings({"/tool/a", "b0", "r5", "w6", "n77"}));  // dom77 does not exist.
  call_ok(dom0, kSetPerms, zstrings({"@releaseDomain", "n0", "r5"}));
  call_ok(dom0, kSetTarget, zstrings({"6", "5"}));
  call_ok(dom0, kWatch, zstrings({"/tool", "dom0"}));
  write_ok(dom5, "data/mine", "five");
  call_ok(dom5, kSetPerms, zstrings({"data/mine", "n5", "r6"}));
  call_ok(dom5, kWatch, zstrings({"data", "relative"}));
  call_ok(dom5, kWatch, zstrings({domain_path(5) + "/data/mine", "absolute"}));
  (void)dom5.drain();
  const std::string before = list_nodes(rundir_.path());
  dump(dom0);
  const char* const accept = std::getenv("VXS_ACCEPT");
  if (accept != nullptr && std::string_view(accept) == "1") {
    write_file(required_env("VXS_SOURCE_DIR") +
                   "/tests/unit/store/migration/stream/golden/xenstored-4.17.bin",
               support::contents(file_));
  }

  const VxsResult run = vxs(vxenstored_->dir(), {"import", "--json", file_});
  ASSERT_EQ(run.exit_code, 0) << run.out << run.err;
  const auto json = nlohmann::json::parse(run.out);
  EXPECT_EQ(json["stream_version"], 1);
  EXPECT_EQ(json["rings"], 3);
  EXPECT_EQ(json["watches"], 2);
  EXPECT_EQ(json["notes"], nlohmann::json({"dropped 1 socket connection"})) << run.out;

  vxenstored_->restart();
  EXPECT_EQ(list_nodes(vxenstored_->dir()), before);
  EXPECT_THAT(before, HasSubstr("data/mine = \"five\"   (n5,r6)"));
  WireClient client(vxenstored_->socket_path());
  EXPECT_EQ(client.call(kIsDomainIntroduced, zstrings({"5"})).payload, zstrings({"T"}));
  EXPECT_EQ(client.call(kGetPerms, zstrings({"@releaseDomain"})).payload, zstrings({"n0", "r5"}));

  // The guests are unaffected: dom5 can read its nodes, dom6 can act on behalf of its target dom5,
  // and the watches fire.
  (void)dom5.drain(std::chrono::milliseconds(100));
  EXPECT_EQ(dom5.call(kRead, zstrings({"data/mine"})).payload, "five");
  EXPECT_EQ(dom5.call(kRead, zstrings({"/tool/binary"})).error(), "EACCES");
  EXPECT_EQ(dom5.call(kRead, zstrings({"/tool/a"})).payload, "after z");
  write_ok(guests_[1], domain_path(5) + "/data/mine", "by six");
  EXPECT_THAT(dom5.drain(std::chrono::milliseconds(100)),
              testing::UnorderedElementsAre(Event{"data/mine", "relative"},
                                            Event{domain_path(5) + "/data/mine", "absolute"}));
  // XSA-417: a permission entry for a nonexistent domain must not take effect when that domain is
  // created later.
  const auto late_domain = machine_.create_domain(77);
  FakeGuest late_guest(machine_.machine(), 77);
  call_ok(client, kIntroduce, late_guest.introduce_payload());
  EXPECT_EQ(late_domain.domid, 77U);
  call_ok(client, kSetPerms, zstrings({"/tool/z", "n0", "r77"}));
  EXPECT_EQ(late_guest.call(kRead, zstrings({"/tool/z"})).payload, "");
  EXPECT_EQ(late_guest.call(kRead, zstrings({domain_path(5) + "/data/mine"})).error(), "EACCES");
}

TEST_F(ImportFromStock, H8_DoesNotGuessDomainIdentityWithoutToolstackNodes) {
  WireClient dom0(stock_->socket_path());
  call_ok(dom0, kRm, zstrings({domain_path(6) + "/store"}));
  call_ok(dom0, kRm, zstrings({domain_path(5) + "/vm"}));
  write_ok(guests_[0], "data/mine", "five");
  write_ok(guests_[1], "data/mine", "six");
  dump(dom0);
  const VxsResult run = vxs(vxenstored_->dir(), {"import", file_});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  EXPECT_THAT(run.out, HasSubstr("dom5: cannot identify the domain"));
  EXPECT_THAT(run.out, HasSubstr("dom6: cannot find the ring's event channel"));
  vxenstored_->restart();
  WireClient client(vxenstored_->socket_path());
  EXPECT_EQ(client.call(kRead, zstrings({domain_path(5) + "/data/mine"})).error(), "ENOENT");
  EXPECT_EQ(client.call(kRead, zstrings({domain_path(6) + "/data/mine"})).payload, "six");
  EXPECT_EQ(client.call(kIsDomainIntroduced, zstrings({"6"})).payload, zstrings({"F"}));
}

// Regression test: when the daemon got no unique domain IDs from Xen, an imported unique ID
// never matched a running domain. The daemon then treated every such domain as destroyed.
TEST_F(ImportFromStock, Bug_H9_PreservesDomainsWithUniqueId) {
  WireClient dom0(stock_->socket_path());
  for (FakeGuest& guest : guests_) write_ok(guest, "data/mine", "a value");
  call_ok(guests_[0], kWatch, zstrings({"data", "token"}));
  (void)guests_[0].drain();
  const std::string before = list_nodes(rundir_.path());
  dump(dom0);
  // Add unique IDs, as C xenstored does since 4.21, including for the domain that it runs in.
  write_file(file_, transform_stream(support::contents(file_), [](wire::Record& record) {
               auto* connection = std::get_if<wire::Connection>(&record);
               if (connection == nullptr) return;
               const auto* ring = std::get_if<wire::RingSpec>(&connection->spec);
               if (ring != nullptr) connection->unique_id = 0x1122334455667700 + ring->domid;
             }));
  const VxsResult run = vxs(vxenstored_->dir(), {"import", file_});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  for (const char* const phase : {"first start", "second start"}) {
    SCOPED_TRACE(phase);
    vxenstored_->restart();
    EXPECT_EQ(list_nodes(vxenstored_->dir()), before);
    for (FakeGuest& guest : guests_) {
      EXPECT_EQ(guest.call(kRead, zstrings({"data/mine"})).payload, "a value");
    }
    (void)guests_[0].drain(std::chrono::milliseconds(100));
    write_ok(guests_[0], "data/mine", "a value");
    EXPECT_THAT(guests_[0].drain(std::chrono::milliseconds(100)),
                testing::ElementsAre(Event{"data/mine", "token"}));
  }
}

class ExportToStock : public StreamTest {
 protected:
  /// Starts the packaged C xenstored from the stream in `file_`.
  StockDaemon start_stock(const FakeMachine& machine) {
    const int fd = StockDaemon::listen_in(rundir_.path());
    write_file(rundir_.path() + "/state_dump",
               transform_stream(support::contents(file_), [fd](wire::Record& record) {
                 if (auto* global = std::get_if<wire::Global>(&record)) global->socket_fd = fd;
               }));
    StockDaemon stock = StockDaemon::start_c(rundir_.path(), "", machine.dir(), {"-U"});
    close(fd);
    return stock;
  }

  TempDir rundir_{"/dev/shm"};
};

TEST_F(ExportToStock, H8_StockDaemonStartsFromExportedStream) {
  FakeMachine machine;
  const auto dom5 = machine.create_domain(5);
  VxenstoredOptions options;
  options.machine = machine.dir();
  options.parent_dir = "/dev/shm";
  VxenstoredProcess vxenstored(std::move(options));
  WireClient dom0(vxenstored.socket_path());
  create_domain_nodes(dom0, dom5);
  call_ok(dom0, kSetFeature, zstrings({"5", "6"}));  // Not allowed after XS_INTRODUCE.
  FakeGuest guest(machine.machine(), 5);
  call_ok(dom0, kIntroduce, guest.introduce_payload());
  write_ok(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  write_ok(dom0, "/tool/z", std::string(2000, 'z'));
  write_ok(dom0, "/tool/a", "after z");
  call_ok(dom0, kSetPerms, zstrings({"/tool/a", "b0", "r5", "n77"}));
  call_ok(dom0, kSetQuota, zstrings({"5", "nodes", "7"}));
  write_ok(guest, "data/mine", "five");
  call_ok(guest, kWatch, zstrings({"data", "token", "1"}));
  const std::string before = list_nodes(vxenstored.dir());
  vxenstored.kill9();  // The state is in the journal.

  const VxsResult run = vxs(vxenstored.dir(), {"export", "--stream-version", "1", "--json", file_});
  ASSERT_EQ(run.exit_code, 0) << run.out << run.err;
  const auto json = nlohmann::json::parse(run.out);
  std::vector<std::string> messages;
  for (const auto& loss : json["losses"]) messages.push_back(loss["message"]);
  EXPECT_THAT(messages,
              testing::UnorderedElementsAre(
                  testing::MatchesRegex(
                      "dom5, connection [0-9]+: the watch on "
                      "/local/domain/5/data \\(token token\\) loses its depth limit \\(1\\).*"),
                  "dom5: the quota nodes = 7 requires C xenstored 4.22 or later",
                  "dom5: the feature setting (6) is lost"));

  StockDaemon stock = start_stock(machine);
  EXPECT_EQ(list_nodes(rundir_.path()), before);
  WireClient stock_client(stock.socket_path());
  EXPECT_EQ(stock_client.call(kRead, zstrings({"/tool/binary"})).payload,
            std::string("a\0b\xff", 4));
  EXPECT_EQ(stock_client.call(kIsDomainIntroduced, zstrings({"5"})).payload, zstrings({"T"}));
}

TEST_F(ExportToStock, H8_StockDaemonAcceptsStateExportedWithoutXen) {
  VxenstoredProcess vxenstored({.parent_dir = "/dev/shm"});
  WireClient dom0(vxenstored.socket_path());
  write_ok(dom0, "/a/b/c", "value");
  ASSERT_TRUE(vxenstored.terminate());
  ASSERT_EQ(vxs(vxenstored.dir(), {"export", "--stream-version", "1", file_}).exit_code, 0);
  FakeMachine machine;
  StockDaemon stock = start_stock(machine);
  EXPECT_EQ(WireClient(stock.socket_path()).call(kRead, zstrings({"/a/b/c"})).payload, "value");
}

TEST_F(StreamTest, ExportAndImportRoundTrip) {
  VxenstoredProcess vxenstored({.parent_dir = "/dev/shm"});
  WireClient dom0(vxenstored.socket_path());
  write_ok(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  call_ok(dom0, kSetPerms, zstrings({"/tool/binary", "r3", "w4"}));
  call_ok(dom0, kControl, zstrings({"quota", "set", "nodes", "1234"}));
  const std::string before = list_nodes(vxenstored.dir());
  // Export while the daemon is running. An export after shutdown must be identical.
  const VxsResult live = vxs(vxenstored.dir(), {"export", file_});
  ASSERT_EQ(live.exit_code, 0) << live.err;
  EXPECT_THAT(live.out, testing::ContainsRegex(" at #[0-9]+ to .* \\(stream version 2\\)"));
  const std::string bytes = support::contents(file_);
  EXPECT_EQ(std::filesystem::status(file_).permissions(),
            std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
  ASSERT_TRUE(vxenstored.terminate());
  ASSERT_EQ(vxs(vxenstored.dir(), {"export", file_}).exit_code, 0);
  EXPECT_EQ(support::contents(file_), bytes);
  EXPECT_FALSE(std::filesystem::exists(file_ + ".tmp"));

  remove_state(vxenstored);
  const VxsResult run = vxs(vxenstored.dir(), {"import", file_});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  vxenstored.restart();
  EXPECT_EQ(list_nodes(vxenstored.dir()), before);
  WireClient client(vxenstored.socket_path());
  EXPECT_THAT(client.call(kControl, zstrings({"quota"})).payload, HasSubstr("1234"));
  write_ok(client, "/tool/after", "x");
  // The history starts with the imported state.
  VxsResult after;
  EXPECT_TRUE(support::eventually([&] {
    after = vxs(vxenstored.dir(), {"read", "/tool/after"});
    return after.out == "x\n";
  })) << after.err;
  EXPECT_EQ(vxs(vxenstored.dir(), {"read", "/tool/binary"}).out, "a\\0b\\xff\n");
  EXPECT_EQ(vxs(vxenstored.dir(), {"fsck"}).exit_code, 0);
}

TEST_F(StreamTest, ImportRefusesToOverwriteExistingState) {
  VxenstoredProcess vxenstored({.parent_dir = "/dev/shm"});
  ASSERT_EQ(vxs(vxenstored.dir(), {"export", file_}).exit_code, 0);
  const VxsResult while_running = vxs(vxenstored.dir(), {"import", file_});
  EXPECT_EQ(while_running.exit_code, 1);
  EXPECT_THAT(while_running.err, HasSubstr(vxenstored.journal_dir() + " is not empty"));
  ASSERT_TRUE(vxenstored.terminate());
  std::filesystem::remove_all(vxenstored.journal_dir());
  EXPECT_THAT(vxs(vxenstored.dir(), {"import", file_}).err, HasSubstr("history.git is not empty"));
  std::filesystem::remove_all(vxenstored.state_dir());
  // A hot swap that cannot read its stream leaves only this lock file behind.
  const support::TempDir journal("/dev/shm");
  std::ofstream(journal.path() + "/.lock") << "";
  EXPECT_EQ(vxs(vxenstored.dir(), {"import", "--journal-dir", journal.path(), file_}).exit_code, 0);
  EXPECT_EQ(vxs(vxenstored.dir(), {"import", "--journal-dir", journal.path(), file_}).exit_code, 1);
}

// An empty directory does not show that the import is safe: a daemon may be starting.
TEST_F(StreamTest, ImportRefusesWhileJournalIsLocked) {
  const VxenstoredProcess other({.parent_dir = "/dev/shm"});
  ASSERT_EQ(vxs(other.dir(), {"export", file_}).exit_code, 0);
  const support::TempDir journal("/dev/shm");
  const auto lock = process::FileLock::acquire(journal.path() + "/.lock", "journal");
  ASSERT_TRUE(lock);
  const VxsResult while_locked =
      vxs(files_.path(), {"import", "--journal-dir", journal.path(), file_});
  EXPECT_EQ(while_locked.exit_code, 1);
  EXPECT_THAT(while_locked.err, HasSubstr("in use by pid " + std::to_string(::getpid())));
}

TEST_F(StreamTest, InvalidStreamErrorIncludesRecordAndOffset) {
  write_file(file_, "xenstore");
  const std::string rundir = files_.path();
  const VxsResult truncated = vxs(rundir, {"import", file_});
  EXPECT_EQ(truncated.exit_code, 3);
  EXPECT_THAT(truncated.err, HasSubstr("stream header, byte 8: stream is truncated"));
  EXPECT_EQ(vxs(rundir, {"import", files_.path() + "/none"}).exit_code, 3);
  EXPECT_FALSE(std::filesystem::exists(rundir + "/.vxenstored/journal"));
}

TEST_F(StreamTest, DashMeansStandardOutputAndInput) {
  VxenstoredProcess vxenstored({.parent_dir = "/dev/shm"});
  WireClient dom0(vxenstored.socket_path());
  write_ok(dom0, "/tool/binary", std::string("a\0b\xff", 4));
  ASSERT_TRUE(vxenstored.terminate());
  ASSERT_EQ(vxs(vxenstored.dir(), {"export", file_}).exit_code, 0);
  const VxsResult piped = vxs(vxenstored.dir(), {"export", "-"});
  EXPECT_EQ(piped.exit_code, 0);
  EXPECT_EQ(piped.out, support::contents(file_));
  EXPECT_THAT(piped.err, HasSubstr("to standard output"));

  const std::string source =
      "XENSTORED_PATH= XENSTORED_RUNDIR=" + vxenstored.dir() + ' ' + vxs_binary();
  const std::string target =
      "XENSTORED_PATH= XENSTORED_RUNDIR=" + files_.path() + ' ' + vxs_binary();
  ASSERT_EQ(std::system((source + " export - | " + target + " import -").c_str()), 0);
  EXPECT_THAT(vxs(files_.path(), {"export", "-"}).out, HasSubstr(std::string("a\0b\xff", 4)));
  EXPECT_EQ(std::system((source + " export - >/dev/full; [ $? -eq 3 ]").c_str()), 0);
}

TEST_F(StreamTest, DashRefusesTerminal) {
  for (const char* const command : {"export", "import"}) {
    const VxsResult run =
        run_vxs_on_terminal({command, "-"}, {{"XENSTORED_RUNDIR", files_.path()}});
    EXPECT_EQ(run.exit_code, 2) << command;
    EXPECT_THAT(run.out, HasSubstr("a terminal: redirect standard"));
  }
}

TEST_F(StreamTest, ExportFailsWithoutJournal) {
  const VxsResult run = vxs(files_.path(), {"export", file_});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("cannot export: no journal in "));
  EXPECT_FALSE(std::filesystem::exists(file_));
  EXPECT_EQ(vxs(files_.path(), {"export", "--stream-version", "3", file_}).exit_code, 2);
}

TEST_F(StreamTest, ExportRefusesJournalThatIsBehindRunningDaemon) {
  VxenstoredProcess vxenstored({.parent_dir = "/dev/shm"});
  WireClient dom0(vxenstored.socket_path());
  write_ok(dom0, "/a", "value");
  // Replace the segment with an empty file. The daemon continues to write to the original.
  const std::string segment = vxenstored.journal_dir() + "/segment-0000000001";
  write_file(segment + ".new", "");
  std::filesystem::rename(segment + ".new", segment);
  const VxsResult run = vxs(vxenstored.dir(), {"export", file_});
  EXPECT_EQ(run.exit_code, 3);
  EXPECT_THAT(run.err, HasSubstr("run 'vxs stop' first"));
  ASSERT_TRUE(vxenstored.terminate());
  EXPECT_EQ(vxs(vxenstored.dir(), {"export", file_}).exit_code, 0);
}

}  // namespace
}  // namespace vxs::test
