#include "daemon/config/pool_settings.hh"

#include <gmock/gmock.h>

#include <string>

namespace vxs::config {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::IsEmpty;

PoolSettings valid_pool_settings(const ConfigFiles& files) {
  const ParsedPoolSettings parsed = parse_pool_settings(list_assignments(files).value());
  EXPECT_THAT(parsed.errors, IsEmpty());
  return parsed.settings;
}

PoolSettings valid_pool_text(const std::string& text) {
  return valid_pool_settings({{"/f", text}});
}

TEST(PoolSettings, EachKeySetsItsField) {
  const PoolSettings pool = valid_pool_text(
      "[replication]\netcd = ['https://a', 'https://b']\nca = '/ca'\ncert = '/cert'\nkey = '/key'\n"
      "insecure = true\nname = 'host-a'\nlock-dir = '/locks'\nvms = false\ninterval = '2s'\n"
      "allow-duplicates = ['sys-*', '[wd]b[12]']\nfence = 'off {host}'\nfence-timeout = '2m'\n"
      "[ha-store]\nname = 'other'\nrun-dir = '/run'\nstate-dir = '/state'\nlisten = 'a:1'\n"
      "ttl = '3s'\nrequest-timeout = '4s'\n");
  EXPECT_THAT(pool.etcd, ElementsAre("https://a", "https://b"));
  EXPECT_THAT((std::vector{pool.ca, pool.cert, pool.key, pool.name, pool.lock_dir, pool.fence}),
              ElementsAre("/ca", "/cert", "/key", "host-a", "/locks", "off {host}"));
  EXPECT_TRUE(pool.insecure);
  EXPECT_FALSE(pool.vms);
  EXPECT_THAT(pool.allow_duplicates, ElementsAre("sys-*", "[wd]b[12]"));
  const HaStoreSettings& ha = pool.ha_store;
  EXPECT_THAT((std::vector{ha.store, ha.run_dir, ha.state_dir, ha.listen}),
              ElementsAre("other", "/run", "/state", "a:1"));
  EXPECT_THAT((std::vector{pool.interval, pool.fence_timeout, ha.ttl, ha.request_timeout}),
              ElementsAre(2s, 2min, 3s, 4s));
}

TEST(PoolSettings, DefaultRequestTimeoutFollowsALongTtl) {
  EXPECT_EQ(valid_pool_text("").ha_store.request_timeout, 10s);
  EXPECT_EQ(valid_pool_text("ha-store.ttl = '5s'").ha_store.request_timeout, 20s);
}

TEST(PoolSettings, AcceptsTheLooseFormsOfEarlierReleases) {
  for (const std::string value : {"'true'", "'Yes'", "'on'", "1", "2.5", "[false, true]"})
    EXPECT_TRUE(valid_pool_text("replication.insecure = " + value).insecure) << value;
  for (const std::string value : {"'false'", "'n'", "'OFF'", "0", "-1"})
    EXPECT_FALSE(valid_pool_text("replication.vms = " + value).vms) << value;
  EXPECT_THAT(valid_pool_text("replication.etcd = 'https://a'").etcd, ElementsAre("https://a"));
  EXPECT_THAT(valid_pool_text("replication.etcd = '[https://a,https://[::1]]'").etcd,
              ElementsAre("https://a", "https://[::1]"));
  EXPECT_EQ(valid_pool_text("replication.name = 7").name, "7");
  EXPECT_EQ(valid_pool_text("ha-store.ttl = ['3s']").ha_store.ttl, 3s);
  EXPECT_EQ(valid_pool_text("ha-store.store = 'other'").ha_store.store, "other");
}

TEST(PoolSettings, ADropInReplacesAnInvalidValueOrRestoresTheDefault) {
  const PoolSettings pool =
      valid_pool_settings({{"/f", "ha-store.ttl = 3\nreplication.etcd = ['https://a']"},
                           {"/g", "ha-store.ttl = '3s'\nreplication.etcd = []"}});
  EXPECT_EQ(pool.ha_store.ttl, 3s);
  EXPECT_THAT(pool.etcd, IsEmpty());
}

TEST(PoolSettings, ErrorsNameTheLineAndSuggestAKey) {
  const auto error = [](const std::string& text) { return find_pool_error({{"/f", text}}); };
  EXPECT_EQ(error("[ha-store]\nttl = 3"),
            "/f:2: invalid value '3' for 'ha-store.ttl': expected a duration from 500ms to 10m "
            "with a unit (ms, s, m, h or d)");
  EXPECT_EQ(error("replication.copy-dir = '/a'"),
            "/f:1: unknown key 'replication.copy-dir'; did you mean 'replication.copies-dir'?");
  EXPECT_EQ(error("[ha-store]\nmax-age = '1d'"),
            "/f:2: unknown key 'ha-store.max-age'; did you mean 'history.max-age'?");
  EXPECT_EQ(error("\nreplication.key = '/key'"), "/f:2: cert and key must be set together");
  EXPECT_EQ(error("history.max-size = 'much'\nreplication.journal = true"), std::nullopt);
}

TEST(PoolSettings, NamesACertificateThatDoesNotExist) {
  const auto error = [](const std::string& text) {
    return find_missing_pool_file(*list_assignments({{"/f", "[replication]\n" + text}}));
  };
  EXPECT_EQ(error("etcd = ['https://a']\nca = '/proc/self/ca.pem'"),
            "/f:3: invalid value '/proc/self/ca.pem' for 'replication.ca': no such file");
  EXPECT_EQ(error("etcd = ['https://a']\nca = '/proc/self/status'"), std::nullopt);
  EXPECT_EQ(error("ca = '/proc/self/ca.pem'"), std::nullopt) << "the host is not in a pool";
}

}  // namespace
}  // namespace vxs::config
