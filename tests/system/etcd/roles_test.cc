// Runs the commands from docs/how-to/replication.md that set up certificates and etcd roles, and
// checks the resulting permissions.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <regex>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace {

using support::eventually;
using testing::HasSubstr;

// Returns the first code block after `text` in the guide, with the example etcd endpoint replaced
// by `address` and its IP address by localhost.
std::string commands_after(const std::string& text, const std::string& address) {
  static const std::string guide =
      support::contents(support::required_env("VXS_SOURCE_DIR") + "/docs/how-to/replication.md");
  const std::size_t begin = guide.find("\n```\n", guide.find(text)) + 5;
  const std::string block = guide.substr(begin, guide.find("\n```\n", begin) - begin);
  const std::string substituted =
      std::regex_replace(block, std::regex("https://10\\.0\\.0\\.1:2379"), address);
  return std::regex_replace(substituted, std::regex("10\\.0\\.0\\.1"), "127.0.0.1");
}

class Roles : public testing::Test {
 protected:
  CompletedProcess shell(const std::string& commands) {
    return run_program({"/bin/bash", "-ec", "cd " + dir_.path() + "\n" + commands});
  }
  std::vector<std::string> with_credentials(const std::string& user,
                                            std::vector<std::string> args) const {
    const std::string file = dir_.path() + "/" + user;
    args.insert(args.begin(),
                {"--ca", dir_.path() + "/ca.pem", "--cert", file + ".pem", "--key", file + ".key"});
    return args;
  }

  support::TempDir dir_;
};

TEST_F(Roles, DocumentedSetupRestrictsHostToItsOwnKeys) {
  const CompletedProcess cert_setup = shell(commands_after("### 1. Create the certificates", ""));
  ASSERT_EQ(cert_setup.exit_code, 0) << cert_setup.err;
  const auto path_to = [&](const char* name) { return dir_.path() + "/" + name; };
  EtcdCluster etcd(1, {"--client-cert-auth", "--trusted-ca-file", path_to("ca.pem"), "--cert-file",
                       path_to("etcd1.pem"), "--key-file", path_to("etcd1.key")});
  const std::string roles = commands_after("### 3. Create the users", etcd.addresses()[0]);
  const std::string environment = roles.substr(0, roles.find("\netcdctl"));
  ASSERT_THAT(environment, HasSubstr("ETCDCTL_CERT=root.pem"));
  ASSERT_TRUE(eventually([&] {
    return shell(environment + "\netcdctl endpoint health").exit_code == 0;
  })) << etcd.output(0);
  const CompletedProcess role_setup = shell(roles);
  ASSERT_EQ(role_setup.exit_code, 0) << role_setup.err << role_setup.out;

  const auto mirror = start_replicate(etcd.addresses(), "host-a",
                                      with_credentials("host-a", {"mirror"}), path_to("a"));
  const auto fleet = [&](const std::string& user) {
    return run_fleet(replicate_command(etcd.addresses(), "x", with_credentials(user, {"fleet"})));
  };
  EXPECT_TRUE(eventually([&] { return fleet("operator").out.find("host-a") != std::string::npos; }))
      << support::contents(path_to("a"));

  // A host can neither use another host's name nor list all stores.
  const auto impostor = start_replicate(etcd.addresses(), "host-b",
                                        with_credentials("host-a", {"mirror"}), path_to("b"));
  EXPECT_TRUE(eventually([&] { return !support::contents(path_to("b")).empty(); }));
  EXPECT_THAT(support::contents(path_to("b")),
              testing::AllOf(HasSubstr("permission denied for /vxs/store/host-b/"),
                             HasSubstr("etcdctl role grant-permission ROLE")));
  const CompletedProcess listing = fleet("host-a");
  EXPECT_EQ(listing.exit_code, 3);
  EXPECT_THAT(listing.err, HasSubstr("permission denied for /vxs/store/."));

  // A read-only user cannot create a store.
  const auto read_only_mirror = start_replicate(
      etcd.addresses(), "host-c", with_credentials("operator", {"mirror"}), path_to("c"));
  EXPECT_TRUE(eventually([&] { return !support::contents(path_to("c")).empty(); }));
  EXPECT_THAT(support::contents(path_to("c")),
              HasSubstr("permission denied for /vxs/store/host-c/"));
}

}  // namespace
}  // namespace vxs::test
