// Runs the commands from docs/how-to/replication.md that set up certificates and etcd roles, and
// checks the resulting permissions.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <regex>

#include "tests/replication/etcd_cluster.hh"
#include "tests/replication/replicate.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/patience.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

using support::eventually;
using testing::HasSubstr;

// Returns the first code block after `text` in the guide, with the example etcd endpoint replaced
// by `address` and its IP address by localhost.
std::string commands_after(const std::string& text, const std::string& address) {
  static const std::string page =
      support::contents(support::required_env("VXS_SOURCE_DIR") + "/docs/how-to/replication.md");
  const std::size_t begin = page.find("\n```\n", page.find(text)) + 5;
  const std::string block = page.substr(begin, page.find("\n```\n", begin) - begin);
  const std::string placed =
      std::regex_replace(block, std::regex("https://10\\.0\\.0\\.1:2379"), address);
  return std::regex_replace(placed, std::regex("10\\.0\\.0\\.1"), "127.0.0.1");
}

class Roles : public testing::Test {
 protected:
  Ended shell(const std::string& commands) {
    return run_program({"/bin/bash", "-ec", "cd " + dir_.path() + "\n" + commands});
  }
  std::vector<std::string> as(const std::string& user, std::vector<std::string> words) const {
    const std::string file = dir_.path() + "/" + user;
    words.insert(words.begin(), {"--ca", dir_.path() + "/ca.pem", "--cert", file + ".pem", "--key",
                                 file + ".key"});
    return words;
  }

  support::TempDir dir_;
};

TEST_F(Roles, DocumentedSetupRestrictsHostToItsOwnKeys) {
  const Ended made = shell(commands_after("**2. Certificates**", ""));
  ASSERT_EQ(made.exit_code, 0) << made.err;
  const auto pem = [&](const char* name) { return dir_.path() + "/" + name; };
  EtcdCluster etcd(1, {"--client-cert-auth", "--trusted-ca-file", pem("ca.pem"), "--cert-file",
                       pem("etcd1.pem"), "--key-file", pem("etcd1.key")});
  const std::string roles = commands_after("**3. Roles**", etcd.addresses()[0]);
  const std::string environment = roles.substr(0, roles.find("\netcdctl"));
  ASSERT_THAT(environment, HasSubstr("ETCDCTL_CERT=root.pem"));
  ASSERT_TRUE(eventually([&] {
    return shell(environment + "\netcdctl endpoint health").exit_code == 0;
  })) << etcd.output(0);
  const Ended given = shell(roles);
  ASSERT_EQ(given.exit_code, 0) << given.err << given.out;

  const auto copy = start_replicate(etcd.addresses(), "host-a", as("host-a", {"mirror"}), pem("a"));
  const auto fleet = [&](const std::string& user) {
    return run_fleet(replicate(etcd.addresses(), "x", as(user, {"fleet"})));
  };
  EXPECT_TRUE(eventually([&] { return fleet("operator").out.find("host-a") != std::string::npos; }))
      << support::contents(pem("a"));

  // A host can neither use another host's name nor list all stores.
  const auto other =
      start_replicate(etcd.addresses(), "host-b", as("host-a", {"mirror"}), pem("b"));
  EXPECT_TRUE(eventually([&] { return !support::contents(pem("b")).empty(); }));
  EXPECT_THAT(support::contents(pem("b")),
              testing::AllOf(HasSubstr("permission denied for /vxs/store/host-b/"),
                             HasSubstr("etcdctl role grant-permission ROLE")));
  const Ended all = fleet("host-a");
  EXPECT_EQ(all.exit_code, 3);
  EXPECT_THAT(all.err, HasSubstr("permission denied for /vxs/store/."));

  // A read-only user cannot create a store.
  const auto written =
      start_replicate(etcd.addresses(), "host-c", as("operator", {"mirror"}), pem("c"));
  EXPECT_TRUE(eventually([&] { return !support::contents(pem("c")).empty(); }));
  EXPECT_THAT(support::contents(pem("c")), HasSubstr("permission denied for /vxs/store/host-c/"));
}

}  // namespace
}  // namespace vxs::test
