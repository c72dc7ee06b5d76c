// Tests that problems reach `vxs pool status`, `vxs status` and the metrics, with TLS and roles.
// pool_checks_test.cc covers the individual checks.
#include <fmt/format.h>
#include <gmock/gmock.h>

#include <csignal>

#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/system/etcd/etcd_cluster.hh"
#include "tests/system/etcd/replicate.hh"

namespace vxs::test {
namespace pool_status {
namespace {

using testing::HasSubstr;

// Shell functions: `issue NAME DAYS`, `on HOST PROGRAM...` and `attach HOST OPTION...`.
constexpr const char* kFunctions = R"(
  certify() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"; }
  issue() {
    certify -subj /CN=$1 -days $2 -keyout $1.key -out $1.pem -CA ca.pem -CAkey ca.key \
      -addext subjectAltName=IP:127.0.0.1
  }
  on() {
    dir=$PWD/$1 program=$2
    shift 2
    exec env XENSTORED_PATH=$dir/socket $program --config $dir/toml "$@"
  }
  attach() (
    host=$1
    shift
    on $host vxenstored-replicate lock attach $host/disks/web1 --device 1 --domid 1 --vm web1 \
      --uuid 8d3f2a10-0000-4000-8000-000000000001 "$@"
  )
  export ETCDCTL_API=3 ETCDCTL_CACERT=ca.pem ETCDCTL_CERT=root.pem ETCDCTL_KEY=root.key
)";
constexpr const char* kCreatePool = R"(
  until etcdctl get x; do :; done
  for host in a b; do
    etcdctl user add $host --no-password
    etcdctl role add $host
    etcdctl role grant-permission $host --prefix read /vxs/
    for prefix in store/$host host/$host lock; do
      etcdctl role grant-permission $host --prefix readwrite /vxs/$prefix/
    done
    etcdctl user grant-role $host $host
    etcdctl put /vxs/pool/member/$host address=127.0.0.1
    mkdir -p $host/disks
    touch $host/disks/web1
    echo "state-dir = '$PWD/$host/state'
      [replication]
      name = '$host'
      vms = false
      lock-dir = '$PWD/$host'
      ca = '$PWD/ca.pem'
      cert = '$PWD/$host.pem'
      key = '$PWD/$host.key'
      etcd = ['$ETCDCTL_ENDPOINTS']" >$host/toml
  done
  # The overhead of the database varies, so measure it.
  until [ $(etcdctl endpoint status -w fields | sed -n 's/"DBSize" : //p') -gt 5900000 ]; do
    i=$((i + 1))
    head -c 200000 /dev/zero | etcdctl put /filler/$i
  done
  etcdctl user add root --no-password
  etcdctl user grant-role root root
  etcdctl auth enable
)";

class PoolHealth : public testing::Test {
 protected:
  [[nodiscard]] std::string path(const std::string& name) const { return dir_.path() + '/' + name; }
  [[nodiscard]] std::vector<std::string> shell(const std::string& script) const {
    return {"/bin/sh", "-ec",
            fmt::format("cd {}; export ETCDCTL_ENDPOINTS={}{}{}", dir_.path(), endpoint_,
                        kFunctions, script)};
  }
  void run(const std::string& script) const {
    const CompletedProcess result = run_program(shell(script));
    ASSERT_EQ(result.exit_code, 0) << script << result.err;
  }
  // Repeats `script` until its output matches `pattern`.
  CompletedProcess await(const std::string& script, const std::string& pattern) {
    CompletedProcess result;
    const auto matches = [&] {
      result = run_program(shell(script));
      return testing::Matches(testing::ContainsRegex(pattern))(result.out);
    };
    EXPECT_TRUE(
        support::eventually(matches, support::kDefaultTimeout, std::chrono::milliseconds(300)))
        << pattern << '\n'
        << result.out << result.err;
    return result;
  }

  support::TempDir dir_{"/dev/shm"};
  std::string endpoint_;
};

TEST_F(PoolHealth, EveryMemberReportsTheProblemsOfTheOthers) {
  support::require_package("openssl", "command -v openssl");
  support::require_package("etcd-client", "command -v etcdctl");
  run("certify -subj /CN=ca -days 99 -keyout ca.key -out ca.pem; issue root 99; issue a 99; issue "
      "b 1");
  EtcdCluster etcd(
      1, {"--client-cert-auth", "--trusted-ca-file", path("ca.pem"), "--cert-file",
          path("root.pem"), "--key-file", path("root.key"), "--quota-backend-bytes", "8388608"});
  endpoint_ = etcd.addresses().front();
  ASSERT_NO_FATAL_FAILURE(run(kCreatePool));
  await("on a vxs status --all", "Cannot check the pool: vxenstored-replicate is not running");

  // --etcd keeps the programs away from this machine's endpoint cache.
  const std::string replicate = "vxenstored-replicate --etcd " + endpoint_;
  const auto a = start_program(shell("on a " + replicate + " agent"), path("a/log"));
  auto b = start_program(shell("on b " + replicate + " agent"), path("b/log"));
  ASSERT_NO_FATAL_FAILURE(
      run("attach a --etcd $ETCDCTL_ENDPOINTS; attach b --etcd invalid --override"));
  const std::string problems =
      "web1 on a and web1 on b can write.*certificate of b expires in 2[34] h.*of its quota of 8 "
      "MiB";
  EXPECT_THAT(await("on a vxs status --all", problems).out, testing::Not(HasSubstr("alarm")));
  EXPECT_EQ(await("on a " + replicate + " pool status", problems).exit_code, 1);
  const std::string metrics =
      await("on a vxs metrics", "disk-two-writers\". 1.*pool_hosts_up 2").out;
  EXPECT_THAT(metrics, HasSubstr("\nvxenstored_etcd_quota_bytes 8388608\n"));

  b.signal(SIGTERM);
  EXPECT_EQ(b.wait(support::kDefaultTimeout), 0);
  await("on b vxs status --all", "vxenstored-replicate is not running");
  await("on a " + replicate + " pool status", "b has stopped its service.*holds 1 disk lock");

  etcd.member(0).kill9();
  await("on a vxs status --all", "When last checked: web1.*etcd has no quorum");
  EXPECT_EQ(await("on b " + replicate + " pool status", "certificate of b expires").exit_code, 3);
}

}  // namespace
}  // namespace pool_status
}  // namespace vxs::test
