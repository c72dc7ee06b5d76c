// Tests of `vxs status` against a fake daemon.

#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include <chrono>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <thread>
#include <utility>

#include "daemon/client/lists.hh"
#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/integration/tools/vxs/healthy_status.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::string_literals;
using testing::HasSubstr;

/// A fake daemon that sends a fixed reply to the first request of each client.
class FakeDaemon {
 public:
  FakeDaemon(const std::string& path, std::uint32_t reply_type, std::string reply)
      : reply_type_(reply_type), reply_(std::move(reply)) {
    listener_ = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::strncpy(address.sun_path, path.c_str(), sizeof address.sun_path - 1);
    bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address);
    listen(listener_, 10);
    thread_ = std::thread([this] { serve(); });
  }
  ~FakeDaemon() {
    shutdown(listener_, SHUT_RDWR);
    thread_.join();
    close(listener_);
  }
  FakeDaemon(const FakeDaemon&) = delete;
  FakeDaemon& operator=(const FakeDaemon&) = delete;

  /// The most recent request. Read it only after vxs has exited.
  support::Frame request;
  /// Replies that override the default, keyed by request payload. Set them before starting vxs.
  std::map<std::string, std::string> reply_overrides{};

 private:
  void serve() {
    for (int peer = 0; (peer = accept(listener_, nullptr, nullptr)) >= 0;) {
      support::WireClient client{Descriptor(peer)};
      try {
        request = client.reply();
        const auto match = reply_overrides.find(request.payload);
        client.send({reply_type_, request.req_id, request.tx_id,
                     match == reply_overrides.end() ? reply_ : match->second});
      } catch (const support::WireError&) {
        continue;  // The client has disconnected.
      }
    }
  }

  int listener_ = -1;
  std::uint32_t reply_type_;
  std::string reply_;
  std::thread thread_;
};

class StatusTest : public SampleTest {
 protected:
  StatusTest() { std::filesystem::create_directory(dir_.path() + "/run"); }
  [[nodiscard]] std::string socket_path() const { return dir_.path() + "/run/socket"; }
};

std::string status_reply(const client::Status& status) {
  return to_text(healthy_except(status)) + '\0';
}

/// Undoes the line wrapping of `vxs status`.
std::string unwrap_lines(std::string text) {
  for (std::size_t pos = 0; (pos = text.find("\n  ", pos)) != std::string::npos;) {
    text.replace(pos, 3, " ");
  }
  return text;
}

TEST_F(StatusTest, StopRefusesStockDaemon) {
  FakeDaemon daemon(socket_path(), support::kError, "EINVAL\0"s);
  const VxsResult run = run_vxs({"stop"}, {{"XENSTORED_PATH", socket_path()}});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.err, HasSubstr("is not vxenstored"));
}

TEST_F(StatusTest, ReportsMissingDaemonAndShowsHistory) {
  const VxsResult run = vxs({"status"});
  EXPECT_EQ(run.exit_code, 1) << run.err;
  EXPECT_THAT(unwrap_lines(run.out), HasSubstr("! cannot connect to " + socket_path()));
  EXPECT_THAT(unwrap_lines(run.out), HasSubstr("Start vxenstored with its usual command line."));
  EXPECT_THAT(run.out, HasSubstr("last change #11 at "));
  const VxsResult all = vxs({"status", "--all"});
  EXPECT_THAT(all.out, HasSubstr("  seq:                         11\n"));
}

TEST_F(StatusTest, AllPrintsEveryDaemonStatusField) {
  FakeDaemon daemon(socket_path(), 0,
                    status_reply({.user = "a",
                                  .trace_file = "\x1b[31m",
                                  .history_user = "b",
                                  .history_lag_seconds = 0.2}));
  const VxsResult run = vxs({"status", "--all"});
  EXPECT_EQ(run.exit_code, 0) << run.out;
  EXPECT_EQ(daemon.request.type, support::kControl);
  EXPECT_EQ(daemon.request.payload, std::string("vxs-status\0", 11));
  EXPECT_THAT(run.out, HasSubstr("No problems found.\n"));
  EXPECT_THAT(run.out, HasSubstr("  history-lag-seconds:         0.2\n"));
  EXPECT_THAT(run.out, HasSubstr("  trace-file:                  \\x1b[31m\n"));
  EXPECT_THAT(vxs({"status"}).out, HasSubstr("users        daemon: a, history: b\n"));
}

TEST_F(StatusTest, JsonIsOneObjectWithAllSections) {
  FakeDaemon daemon(socket_path(), 0,
                    status_reply({.seq = 15, .history_state = client::HistoryState::kSuspended}));
  const auto entries = parse_json_lines(vxs({"status", "--json"}).out);
  ASSERT_EQ(entries.size(), 1u);
  EXPECT_EQ(entries[0]["daemon"]["seq"], 15);
  EXPECT_EQ(entries[0]["history"]["seq"], 11);
  EXPECT_TRUE(entries[0]["journal"].contains("directory"));
  ASSERT_EQ(entries[0]["problems"].size(), 1u);
  EXPECT_EQ(entries[0]["problems"][0]["severity"], "critical");
}

TEST_F(StatusTest, JsonValuesAreTyped) {
  FakeDaemon daemon(
      socket_path(), 0,
      R"({"version": "1", "seq": 0, "nodes": "many", "event_flood_time": 1700000000000000,
          "unserved_rings_domains": {"domids": [5, 7], "omitted": 3},
          "quota_exceeded_domains": {"domids": [], "omitted": 0}})"s +
          '\0');
  std::filesystem::create_directories(dir_.path() + "/run/.vxenstored");
  std::ofstream(dir_.path() + "/run/.vxenstored/replicator-status")
      << R"({"etcd": "ok", "seq": 0, "lag_seconds": 0.2})";
  const auto status = parse_json_lines(vxs({"status", "--json"}).out).at(0);
  const auto& fields = status.at("daemon");
  EXPECT_EQ(fields.at("version"), "1");
  EXPECT_THAT(fields.at("event_flood_time").get<std::string>(),
              testing::MatchesRegex("2023-11-14T22:13:20([.]0+)?Z"));
  EXPECT_EQ(fields.at("unserved_rings_domains").dump(), "[5,7]");
  EXPECT_EQ(fields.at("quota_exceeded_domains").dump(), "[]");
  for (const char* key : {"nodes", "trace_file", "supervisor_pid"}) {
    EXPECT_TRUE(fields.at(key).is_null()) << key;
  }
  EXPECT_TRUE(status.at("daemon_error").is_null());
  EXPECT_EQ(status.at("replication").at("lag_seconds"), 0.2);
  EXPECT_EQ(status.at("replication").at("lag_records"), 0);
}

TEST_F(StatusTest, JsonReportsMissingDaemonAsNull) {
  const auto status = parse_json_lines(vxs({"status", "--json"}).out).at(0);
  EXPECT_TRUE(status.at("daemon").is_null());
  EXPECT_TRUE(status.at("replication").is_null());
  EXPECT_THAT(status.at("daemon_error").get<std::string>(), HasSubstr(socket_path()));
}

TEST_F(StatusTest, DetectsOtherXenstoreDaemons) {
  // The replies of C xenstored, oxenstored and an arbitrary other daemon.
  for (const auto& [type, reply] :
       {std::pair{16U, "EINVAL\0"s}, {0U, "OK\0"s}, {0U, "error: unknown\n\0"s}}) {
    std::filesystem::remove(socket_path());
    FakeDaemon daemon(socket_path(), type, reply);
    const VxsResult run = vxs({"status"});
    EXPECT_EQ(run.exit_code, 1) << reply;
    EXPECT_THAT(unwrap_lines(run.out),
                HasSubstr("! the Xenstore daemon at " + socket_path() + " is not vxenstored"));
    EXPECT_THAT(unwrap_lines(run.out), HasSubstr("vxenstored-enable"));
    EXPECT_THAT(unwrap_lines(run.out), testing::Not(HasSubstr("systemctl")));
    EXPECT_THAT(vxs({"metrics"}).out, HasSubstr("\nvxenstored_up 0\n")) << reply;
  }
}

TEST_F(StatusTest, QuotaDetectsOxenstoredOkReply) {
  FakeDaemon daemon(socket_path(), 0, "OK\0"s);
  const VxsResult run = vxs({"quota"});
  EXPECT_NE(run.exit_code, 0) << run.out;
  EXPECT_THAT(run.err, HasSubstr("is not vxenstored"));
}

TEST_F(StatusTest, WarnsWhenFreeSpaceIsBelowJournalLimit) {
  std::filesystem::create_directory(dir_.path() + "/journal");
  FakeDaemon daemon(socket_path(), 0,
                    status_reply({.journal_bytes = 90, .journal_limit_bytes = 1ULL << 60}));
  EXPECT_THAT(vxs({"status"}).out, HasSubstr("! Low disk space for the journal"));
}

TEST_F(StatusTest, PrintsEveryProblemWithCriticalOnesFirst) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto now_us = std::chrono::duration_cast<std::chrono::microseconds>(now).count();
  client::Status status{.supervisor = client::SupervisorState::kNone,
                        .seq = 15,
                        .journal_bytes = 90,
                        .journal_limit_bytes = 100,
                        .nodes = 12034,
                        .quota_exceeded_domains = client::DomainList{{}, 3},
                        .poison_requests = 2,
                        .poison_request_file = "/var/lib/vxenstored/poison/20261220",
                        .history_state = client::HistoryState::kSuspended,
                        .history_repository = "/var/lib/vxenstored/history.git",
                        .history_over_quota_domains = client::DomainList{{5}}};
  FakeDaemon daemon(socket_path(), 0, "");
  for (DomId domid = 5; domid < 15; ++domid) {
    status.quota_exceeded_domains->domids.push_back(domid);
    const std::string request = "vxs-quota" + std::string(1, '\0') + std::to_string(domid) + '\0';
    const client::ResourceUsage nodes{"nodes", 1000, 1000,
                                      1000,    12,   static_cast<std::uint64_t>(now_us)};
    daemon.reply_overrides[request] =
        to_text(client::DomainUsage{.domid = domid, .has_quotas = true, .resources = {nodes}}) +
        '\0';
  }
  daemon.reply_overrides[std::string("vxs-status\0", 11)] = status_reply(status);

  const VxsResult run = vxs({"status"});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_THAT(run.out, testing::StartsWith("! The history is suspended: "));
  for (const std::string& text : {run.out, vxs({"status", "--all"}).out}) {
    EXPECT_THAT(unwrap_lines(text),
                HasSubstr("! dom14 exceeded its 'nodes' quota (1000) 12 times"));
    EXPECT_THAT(unwrap_lines(text), HasSubstr("! No supervisor is running"));
  }
}

}  // namespace
}  // namespace vxs::test
