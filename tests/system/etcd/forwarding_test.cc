// Tests the HA store through the sockets of members that are not the leader, with real daemons and
// a real etcd.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <map>
#include <set>
#include <thread>

#include "daemon/client/forwarding.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/long_run.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/ha_host.hh"
#include "tests/system/etcd/load_generator.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test::forwarding {
namespace {

using support::eventually;
using support::WireClient;
using support::zstrings;
using testing::HasSubstr;

// Returns the name of the error, or "".
std::string put(WireClient& client, const std::string& path, const std::string& value,
                std::uint32_t tx = 0) {
  return client.call(support::kWrite, zstrings({path}) + value, tx).error();
}
std::string get(WireClient& client, const std::string& path, std::uint32_t tx = 0) {
  const auto reply = client.call(support::kRead, zstrings({path}), tx);
  return reply.is_error() ? reply.error() : reply.payload;
}
bool becomes_writable(const std::string& socket) {
  return eventually([&] {
    try {
      WireClient client(socket);
      return put(client, "/ready", "1").empty();
    } catch (const support::WireError&) {
      return false;
    }
  });
}
// Waits until the client has received an event for `last`, and returns the paths of all events.
std::multiset<std::string> events_until(WireClient& client, const std::string& last) {
  std::multiset<std::string> paths;
  EXPECT_TRUE(eventually([&] {
    (void)get(client, "/ready");
    for (const auto& event : client.take_events()) paths.insert(event.path);
    return paths.contains(last);
  }));
  return paths;
}

// Host a is the leader at first.
class Forwarding : public testing::Test {
 protected:
  void start(const std::vector<std::string>& arguments = {}) {
    for (auto [host, name] : {std::pair(&a_, "a"), std::pair(&b_, "b"), std::pair(&c_, "c")}) {
      host->emplace(etcd_, name, arguments);
      ASSERT_TRUE(becomes_writable((*host)->socket())) << (*host)->log();
    }
  }
  void TearDown() override {
    for (const auto* host : {&a_, &b_, &c_}) {
      if (HasFailure() && *host) fmt::print("---- {}\n{}", (*host)->name(), (*host)->log());
    }
  }

  // A test that must not fail over by accident on a busy machine.
  const std::vector<std::string> long_ttl_{"--ttl", "10s"};
  EtcdCluster etcd_{1};
  std::optional<HaHost> a_, b_, c_;
};

TEST_F(Forwarding, HistoryNamesHostAndProcessOfUnmodifiedClient) {
  ASSERT_NO_FATAL_FAILURE(start(long_ttl_));
  const auto on = [](const HaHost& host, std::vector<std::string> command) {
    command.insert(command.begin(), {"env", "XENSTORED_PATH=" + host.socket()});
    return run_program(command);
  };
  EXPECT_EQ(on(*b_, {"xenstore-write", "/x", "1", "/y", "2"}).exit_code, 0);
  EXPECT_EQ(on(*c_, {"xenstore-read", "/x", "/y"}).out, "1\n2\n");
  // The identity must also survive a crash of the daemon.
  WireClient client(c_->socket());
  ASSERT_EQ(put(client, "/z", "1"), "");
  kill(a_->daemon_pid(), SIGKILL);
  ASSERT_EQ(put(client, "/after-crash", "1"), "");

  const auto vxs = [&](std::vector<std::string> command) {
    command.insert(command.begin(), {"vxs", "--state-dir", a_->state_dir()});
    return on(*a_, command).out;
  };
  EXPECT_THAT(vxs({"log", "--json", "/x"}),
              testing::ContainsRegex(R"("host":"b","pid":[0-9]+,[^}]*"command":"xenstore-write")"));
  EXPECT_THAT(vxs({"blame", "/after-crash"}), HasSubstr(" replication_sys@c "));
}

TEST_F(Forwarding, ClientCanNeitherChangeItsIdentityNorRunProgramsOnLeader) {
  ASSERT_NO_FATAL_FAILURE(start(long_ttl_));
  WireClient client(b_->socket());
  const auto control = [&](std::initializer_list<std::string_view> arguments) {
    return client.call(support::kControl, zstrings(arguments)).error();
  };
  EXPECT_EQ(control({"vxs-forward", "c", "1", "0", "xl", ""}), "EINVAL");
  EXPECT_EQ(control({"live-update", "-f", "/bin/true"}), "EACCES");
  EXPECT_EQ(control({"logfile", "trace"}), "EACCES");
  EXPECT_EQ(control({"vxs-history", "redact", "/x"}), "EACCES");
}

TEST_F(Forwarding, ConnectionAndWatchSurviveCrashOfLeader) {
  ASSERT_NO_FATAL_FAILURE(start());
  WireClient client(b_->socket()), writer(a_->socket());
  ASSERT_EQ(put(client, "/gone/child", ""), "");
  for (const char* path : {"/w", "/gone/child", "/quiet"}) {
    ASSERT_EQ(client.call(support::kWatch, zstrings({path, "t"})).error(), "");
  }
  (void)events_until(client, "/quiet");
  const auto tx = static_cast<std::uint32_t>(
      std::stoul(client.call(support::kTransactionStart, zstrings({""})).payload));
  ASSERT_EQ(put(client, "/t", "uncommitted", tx), "");

  // These events are lost with the leader.
  b_->partition();
  ASSERT_EQ(put(writer, "/w/missed/deep", "1"), "");
  ASSERT_EQ(writer.call(support::kRm, zstrings({"/gone"})).error(), "");
  ASSERT_EQ(put(writer, "/w/last", "1"), "");
  a_->kill_all();
  a_.reset();
  b_->heal_partition();

  EXPECT_EQ(get(client, "/w/last"), "1");
  EXPECT_EQ(get(client, "/t", tx), "EAGAIN");
  EXPECT_EQ(client.call(support::kTransactionEnd, zstrings({"T"}), tx).error(), "EAGAIN");
  EXPECT_EQ(get(client, "/t"), "ENOENT");
  ASSERT_EQ(put(client, "/w/new", "1"), "");
  const auto events = events_until(client, "/w/new");
  EXPECT_THAT(events, testing::IsSupersetOf({"/w/missed/deep", "/gone/child", "/w/last"}));
  EXPECT_FALSE(events.contains("/quiet") || events.contains("/w/missed"));
}

TEST_F(Forwarding, TransactionNeverReadsTwoStatesAcrossTransfer) {
  ASSERT_NO_FATAL_FAILURE(start({"--ttl", "3s"}));
  WireClient client(c_->socket());
  for (const char* path : {"/x", "/y"}) ASSERT_EQ(put(client, path, "old"), "");
  const auto tx = static_cast<std::uint32_t>(
      std::stoul(client.call(support::kTransactionStart, zstrings({""})).payload));
  EXPECT_EQ(get(client, "/x", tx), "old");
  const auto transfer =
      run_pool(replicate_command(etcd_.addresses(), "c", {"pool", "transfer", "b"}));
  ASSERT_EQ(transfer.exit_code, 0) << transfer.err;
  for (const char* path : {"/x", "/y"}) ASSERT_EQ(put(client, path, "new"), "");
  EXPECT_EQ(get(client, "/y", tx), "EAGAIN");
  EXPECT_EQ(client.call(support::kTransactionEnd, zstrings({"F"}), tx).error(), "EAGAIN");
}

TEST_F(Forwarding, MemberReconnectsAfterClockIsSetBack) {
  a_.emplace(etcd_, "a");
  ASSERT_TRUE(becomes_writable(a_->socket()));
  const support::TempDir dir;
  const std::string step = dir.path() + "/step";
  setenv("CLOCK_STEP_FILE", step.c_str(), 1);
  setenv("LD_PRELOAD", support::helper_path("libclock_step.so").c_str(), 1);
  b_.emplace(etcd_, "b");
  for (const char* name : {"LD_PRELOAD", "CLOCK_STEP_FILE"}) unsetenv(name);
  ASSERT_TRUE(becomes_writable(b_->socket()));
  const auto reports = [&](const std::string& text) {
    return eventually([&] {
      return support::contents(b_->run_dir() + "/.vxenstored/replicator-status").find(text) !=
             std::string::npos;
    });
  };
  etcd_.member(0).kill9();
  a_->kill_all();
  ASSERT_TRUE(reports("cannot connect"));
  std::ofstream(step).close();
  a_->start();
  etcd_.restart(0);
  ASSERT_TRUE(becomes_writable(b_->socket()));
  ASSERT_TRUE(reports(R"("etcd":"ok")"));
  // Calls must still time out.
  etcd_.member(0).signal(SIGSTOP);
  EXPECT_TRUE(reports(R"("etcd":"no quorum)"));
}

TEST_F(Forwarding, CutOffMemberFailsRequestsAndLaterFiresEachWatchOnce) {
  ASSERT_NO_FATAL_FAILURE(start({"--ttl", "10s", "--request-timeout", "2s"}));
  WireClient client(b_->socket());
  ASSERT_EQ(client.call(support::kWatch, zstrings({"/w", "t"})).error(), "");
  (void)events_until(client, "/w");
  b_->partition();
  const std::int64_t begin = steady_ns();
  EXPECT_EQ(get(client, "/ready"), "EBUSY");
  EXPECT_EQ(put(client, "/never", "1"), "EBUSY");
  EXPECT_LT(steady_ns() - begin, 10'000'000'000);

  // Write until the leader has dropped the journal segment with the client's position. The daemon's
  // own socket bypasses the proxy, which would throttle these writes.
  WireClient writer(a_->run_dir() + '/' + vxs::client::kDaemonSocketName);
  const std::string position = writer.call(support::kControl, zstrings({"vxs-position"})).payload;
  ASSERT_EQ(put(writer, "/w/missed", "1"), "");
  // That takes about 90 rounds, however slow the machine is.
  for (int round = 0;
       writer.call(support::kControl, zstrings({"vxs-replay"}) + position).error() != "ENOENT";
       ++round) {
    ASSERT_LT(round, 900);
    // A transaction waits for etcd only once.
    const auto tx = static_cast<std::uint32_t>(
        std::stoul(writer.call(support::kTransactionStart, zstrings({""})).payload));
    const std::string value = std::to_string(round) + std::string(4000, 'x');
    for (int i = 0; i < 100; ++i) (void)put(writer, "/filler/" + std::to_string(i), value, tx);
    (void)writer.call(support::kTransactionEnd, zstrings({"T"}), tx);
    (void)writer.call(support::kControl, zstrings({"vxs-status"}));  // publishes the history
  }
  b_->heal_partition();
  EXPECT_THAT(events_until(client, "/w"), testing::ElementsAre("/w"));
  EXPECT_EQ(get(client, "/never"), "ENOENT");
  EXPECT_TRUE(eventually([&] { return b_->log().find("firing each") != std::string::npos; }));
}

// The daemon tells the proxies which writes it has not executed.
TEST_F(Forwarding, CleanShutdownOfLeaderFailsNoWrite) {
  ASSERT_NO_FATAL_FAILURE(start(long_ttl_));
  std::atomic<int> count = 0, errors = 0;
  std::vector<std::jthread> writers;
  for (const HaHost* host : {&*b_, &*b_, &*c_, &*c_}) {
    writers.emplace_back([&, host](const std::stop_token& stop) {
      WireClient client(host->socket());
      while (!stop.stop_requested()) errors += !put(client, "/n", std::to_string(++count)).empty();
    });
  }
  ASSERT_TRUE(eventually([&] { return count > 100; }));
  a_->replicator().signal(SIGTERM);
  EXPECT_EQ(a_->replicator().wait(support::kDefaultTimeout), 0);
  const int before = count;
  EXPECT_TRUE(eventually([&] { return count > before + 100; }));
  writers.clear();
  EXPECT_EQ(errors, 0);
}

// Runs members with certificates, connected directly to each other.
class ForwardingWithTls : public testing::Test {
 protected:
  ForwardingWithTls() {
    for (const char* ca : {"ca", "other-ca"}) {
      openssl({"req", "-x509", "-subj", "/CN=pool", "-out", file(ca, ".pem")}, ca);
    }
  }
  void TearDown() override {
    for (auto& member : members_) member.signal(SIGTERM);
    for (auto& member : members_) EXPECT_EQ(member.wait(support::kDefaultTimeout), 0);
  }

  std::string file(const std::string& name, const std::string& suffix) const {
    return dir_.path() + '/' + name + suffix;
  }
  void openssl(std::vector<std::string> arguments, const std::string& key) {
    support::require_package("openssl", "command -v openssl");
    arguments.insert(arguments.begin(), "openssl");
    arguments.insert(arguments.end(), {"-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                                       "-nodes", "-keyout", file(key, ".key")});
    const auto result = run_program(arguments);
    ASSERT_EQ(result.exit_code, 0) << result.err;
  }
  void issue(const std::string& name, const std::string& subject, const std::string& issuer) {
    openssl(
        {"req", "-x509", "-subj", "/CN=" + subject, "-addext", "subjectAltName=DNS:" + subject,
         "-CA", file(issuer, ".pem"), "-CAkey", file(issuer, ".key"), "-out", file(name, ".pem")},
        name);
  }
  // Starts the member `name` with a certificate for `subject`, and returns its socket.
  std::string start(const std::string& name, const std::string& subject,
                    const std::string& issuer = "ca") {
    issue(name, subject, issuer);
    addresses_[name] = etcd_.add_member(name);
    members_.push_back(start_replicate(
        etcd_.addresses(), name,
        {"--ca", file("ca", ".pem"), "--cert", file(name, ".pem"), "--key", file(name, ".key"),
         "serve", "--run-dir", file(name, ".run"), "--state-dir", file(name, ".state"), "--ttl",
         ttl_, "--request-timeout", "2s"},
        file(name, ".log")));
    std::string socket = file(name, ".run/socket");
    EXPECT_TRUE(eventually([&] { return access(socket.c_str(), F_OK) == 0; })) << log(name);
    return socket;
  }
  std::string log(const std::string& name) const { return support::contents(file(name, ".log")); }

  support::TempDir dir_{"/dev/shm"};
  EtcdCluster etcd_{1};
  std::string ttl_ = "10s";
  std::map<std::string, std::string> addresses_;
  std::vector<support::ChildProcess> members_;
};

TEST_F(ForwardingWithTls, LeaderAcceptsOnlyEachMembersOwnCertificate) {
  ASSERT_TRUE(becomes_writable(start("a", "a"))) << log("a");
  for (const std::string& socket :
       {start("b", "operator"), start("c", "b"), start("d", "d", "other-ca")}) {
    ASSERT_TRUE(eventually([&] {
      try {
        WireClient client(socket);
        EXPECT_EQ(get(client, "/ready"), "EBUSY") << socket;
        return true;
      } catch (const support::WireError&) {  // not listening yet
        return false;
      }
    }));
  }
  // The request can time out first. The second failed probe then logs the rejection.
  EXPECT_TRUE(eventually([&] {
    return log("b").find("a rejected a connection from 'operator'") != std::string::npos;
  })) << log("b");
}

TEST_F(ForwardingWithTls, MemberAcceptsOnlyLeadersOwnCertificate) {
  ASSERT_TRUE(becomes_writable(start("a", "c"))) << log("a");
  const std::string socket = start("b", "b");
  ASSERT_TRUE(eventually([&] { return log("b").find("is the leader") != std::string::npos; }));
  WireClient client(socket);
  EXPECT_EQ(get(client, "/ready"), "EBUSY");
  EXPECT_TRUE(eventually([&] {
    return support::contents(file("b", ".run/.vxenstored/replicator-status"))
               .find("leader_unreachable") != std::string::npos;
  }));
}

TEST_F(ForwardingWithTls, BothSidesUseRenewedCertificatesWithoutRestart) {
  ttl_ = "1s";
  ASSERT_TRUE(becomes_writable(start("a", "a", "other-ca"))) << log("a");
  const std::string socket = start("b", "b", "other-ca");
  ASSERT_TRUE(eventually([&] { return log("b").find("is the leader") != std::string::npos; }));
  for (const char* name : {"a", "b"}) issue(name, name, "ca");
  EXPECT_TRUE(becomes_writable(socket)) << log("a") << log("b");
  EXPECT_TRUE(becomes_writable(file("a", ".run/socket"))) << log("a") << log("b");
}

TEST_F(ForwardingWithTls, LeaderRecoversFromFloodOfUnauthenticatedConnections) {
  ASSERT_TRUE(becomes_writable(start("a", "a"))) << log("a");
  constexpr rlimit kLimit{.rlim_cur = 200, .rlim_max = 200};
  ASSERT_EQ(prlimit(members_[0].pid(), RLIMIT_NOFILE, &kLimit, nullptr), 0);
  const std::string member = addresses_["a"];
  const std::string flood = "for _ in {1..300}; do exec {fd}<>/dev/tcp/127.0.0.1/$0; done; sleep 1";
  ASSERT_EQ(run_program({"bash", "-ec", flood, member.substr(member.rfind(':') + 1)}).exit_code, 0);
  EXPECT_TRUE(becomes_writable(start("b", "b"))) << log("a") << log("b");
}

// The limit is checked only by `tests/long thresholds`, because other load distorts the ratio.
TEST_F(ForwardingWithTls, ForwardedWriteTakesFewEtcdPutsAndRoundTrips) {
  ASSERT_TRUE(becomes_writable(start("a", "a"))) << log("a");
  const std::string socket = start("b", "b");
  ASSERT_TRUE(becomes_writable(socket)) << log("a") << log("b");
  WireClient local(file("a", ".run/socket")), remote(socket);
  const auto etcd = etcd_.connect_with_retries();
  const std::vector<std::function<void(const std::string&)>> operations{
      [&](const std::string& value) {
        (void)etcd->commit({.puts = {{"/k", value}}});
      },
      [&](const std::string&) { (void)remote.call(support::kGetDomainPath, zstrings({"0"})); },
      [&](const std::string& value) { EXPECT_EQ(put(local, "/k", value), ""); },
      [&](const std::string& value) { EXPECT_EQ(put(remote, "/k", value), ""); }};
  constexpr std::size_t kShortRun = 20;
  const std::size_t rounds = support::run_size(kShortRun);
  std::vector<std::vector<std::int64_t>> us(operations.size());
  for (std::size_t i = 0; i < rounds * operations.size(); ++i) {
    const std::int64_t begin = steady_ns();
    operations[i % operations.size()](std::to_string(i));
    us[i % operations.size()].push_back((steady_ns() - begin) / 1000);
  }
  for (auto& times : us) std::ranges::sort(times);
  const auto median = [&](std::size_t operation) { return us[operation][rounds / 2]; };
  fmt::print("median in us: etcd put {}, round trip {}, write on leader {}, forwarded write {}\n",
             median(0), median(1), median(2), median(3));
  if (rounds > kShortRun) {
    EXPECT_LE(median(3), 4 * (median(0) + median(1)));
  }
}

}  // namespace
}  // namespace vxs::test::forwarding
