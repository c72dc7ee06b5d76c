// Tests of `vxs metrics`, the Prometheus exporter.
#include <arpa/inet.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <nlohmann/json.hpp>
#include <regex>
#include <set>
#include <string>

#include "tests/integration/tools/vxs/healthy_status.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"
#include "tools/vxs/health/metrics_text.hh"

namespace vxs::test {
namespace {

using support::zstrings;
using testing::HasSubstr;

std::set<std::string> find_metric_names(const std::string& text) {
  static const std::regex kName("vxenstored_[a-z_]+");
  std::set<std::string> names;
  for (std::sregex_iterator name(text.begin(), text.end(), kName), end; name != end; ++name) {
    names.insert(name->str());
  }
  return names;
}

/// Returns a health snapshot that makes vxs export every metric used by the alerts and the
/// dashboard.
tools::HealthSnapshot full_snapshot() {
  tools::HealthSnapshot health;
  health.daemon = healthy_except({.pid = ::getpid(),
                                  .supervisor = client::SupervisorState::kNone,
                                  .host_ring_state = client::RingState::kOk,
                                  .unserved_rings = 0,
                                  .history_state = client::HistoryState::kCrashed,
                                  .history_lag_records = 0,
                                  .history_lag_seconds = 0,
                                  .history_min_free_bytes = 0});
  health.daemon->running_vms = 1;
  health.daemon->reply_wait_counts = client::Counts(client::kReplyWaitBoundsUs.size() + 1);
  health.replicator = {.etcd = "ok", .lag_seconds = 0.2, .lag_records = 0};
  health.location.history_max_bytes = 1;
  health.history_space.total = health.journal_space.total = 1;
  health.over_quota_domains.push_back(
      {.domid = 5,
       .name = "a\\b\"\n\xff",
       .exceeded_resources = {{.name = "nodes",
                               .used = 0,
                               .limit = 10,
                               .peak = 10,
                               .exceeded_count = 3,
                               .last_exceeded_us = 1'700'000'000'000'000}}});
  return health;
}

TEST(MetricsText, ExportsAllMetricsUsedByAlertsAndDashboard) {
  const std::string text = tools::format_metrics(full_snapshot());
  const auto exported = find_metric_names(text);
  const std::string directory = support::required_env("VXS_SOURCE_DIR") + "/tools/monitoring/";
  const std::string dashboard = support::contents(directory + "dashboard.json");
  EXPECT_TRUE(nlohmann::json::accept(dashboard));
  const auto names = find_metric_names(support::contents(directory + "alerts.yml") + dashboard);
  EXPECT_GT(names.size(), 10U);
  for (const std::string& name : names) EXPECT_TRUE(exported.contains(name)) << name;
  EXPECT_THAT(text, HasSubstr("vxenstored_history_state{state=\"crashed\"} 1\n"));
  EXPECT_THAT(text, HasSubstr("vxenstored_supervised 0\n"));
  EXPECT_THAT(text, HasSubstr("vxenstored_quota_last_exceeded_timestamp_seconds{domid=\"5\","
                              "name=\"a\\\\b\\\" \\\\xff\",quota=\"nodes\"} 1700000000\n"));
}

std::uint16_t free_port() {
  const int probe = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  (void)::bind(probe, reinterpret_cast<const sockaddr*>(&address), size);
  (void)::getsockname(probe, reinterpret_cast<sockaddr*>(&address), &size);
  ::close(probe);
  return ntohs(address.sin_port);
}

/// Sends an HTTP GET request and returns the complete response, or "" if the connection fails.
std::string http_get(std::uint16_t port, const std::string& path) {
  const int client = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(port);
  std::string response;
  if (::connect(client, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0) {
    const std::string request = "GET " + path + " HTTP/1.0\r\n\r\n";
    (void)!::send(client, request.data(), request.size(), MSG_NOSIGNAL);
    std::array<char, 4096> buffer{};
    for (ssize_t received = 0; (received = ::recv(client, buffer.data(), buffer.size(), 0)) > 0;) {
      response.append(buffer.data(), static_cast<std::size_t>(received));
    }
  }
  ::close(client);
  return response;
}

class MetricsTest : public testing::Test {
 protected:
  [[nodiscard]] std::map<std::string, std::string> environment() const {
    return {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}};
  }
  support::VxenstoredProcess daemon_;
};

TEST_F(MetricsTest, PrintsMetricsOnce) {
  support::WireClient client(daemon_.socket_path());
  ASSERT_FALSE(client.call(support::kWrite, zstrings({"/a"}) + "1").is_error());
  const VxsResult run = run_vxs({"metrics"}, environment());
  EXPECT_EQ(run.exit_code, 0) << run.err;
  const std::string text = run.out;
  EXPECT_THAT(text, HasSubstr("vxenstored_up 1\n"));
  EXPECT_THAT(text, HasSubstr("vxenstored_history_state{state=\"ok\"} 1\n"));
  EXPECT_THAT(text, testing::ContainsRegex("vxenstored_resident_memory_bytes [1-9][0-9]+\n"));
  EXPECT_THAT(text, testing::ContainsRegex("vxenstored_commits_total [1-9]"));

  daemon_.kill9();
  const VxsResult down = run_vxs({"metrics"}, environment());
  EXPECT_EQ(down.exit_code, 0);
  EXPECT_THAT(down.out, HasSubstr("vxenstored_up 0\n"));
}

TEST_F(MetricsTest, ServesMetricsOverHttp) {
  const std::uint16_t port = free_port();
  support::Command command;
  command.argv = {vxs_binary(), "metrics", "--listen", fmt::format("127.0.0.1:{}", port)};
  command.env = environment();
  support::ChildProcess server(command);
  std::string response;
  ASSERT_TRUE(
      support::eventually([&] { return !(response = http_get(port, "/metrics")).empty(); }));
  EXPECT_THAT(response, testing::StartsWith("HTTP/1.0 200 OK"));
  EXPECT_THAT(response, HasSubstr("Content-Type: text/plain; version=0.0.4"));
  EXPECT_THAT(response, HasSubstr("\nvxenstored_up 1\n"));
  EXPECT_THAT(http_get(port, "/etc/passwd"), HasSubstr(" 404 Not Found\r\n"));
  daemon_.kill9();
  EXPECT_THAT(http_get(port, "/metrics"), HasSubstr("\nvxenstored_up 0\n"));

  const VxsResult second = run_vxs({"metrics", "--listen", fmt::format("127.0.0.1:{}", port)});
  EXPECT_EQ(second.exit_code, 3);
  EXPECT_THAT(second.err, HasSubstr("Address already in use"));
  EXPECT_EQ(run_vxs({"metrics", "--listen", "127.0.0.1"}).exit_code, 2);
  // The short forms all mean the loopback address, where the first server holds the port.
  for (const char* const host : {"", ":", "localhost:"}) {
    const VxsResult run = run_vxs({"metrics", "--listen", fmt::format("{}{}", host, port)});
    EXPECT_THAT(run.err, HasSubstr(fmt::format("127.0.0.1:{}: Address already in use", port)));
  }
}

}  // namespace
}  // namespace vxs::test
