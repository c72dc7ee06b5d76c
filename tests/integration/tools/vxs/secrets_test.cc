// End-to-end tests for credentials inside values: vxs report, restore and redact, and recovery from
// Git.
#include <gmock/gmock.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "store/history/format/credential_names.hh"
#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/eventually.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

class SecretsTest : public testing::Test {
 protected:
  static constexpr const char* kTarget = "aio:rbd:vms/db1:id=libvirt:key=hunter2/+==:mon_host=h";
  static constexpr const char* kMasked = "aio:rbd:vms/db1:id=libvirt:key=<redacted>:mon_host=h";
  static constexpr const char* kParams = "/local/domain/0/backend/qdisk/5/768/params";

  [[nodiscard]] VxsResult vxs(const std::vector<std::string>& arguments) const {
    return run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_.dir()}, {"XENSTORED_PATH", ""}});
  }
  void put(const std::string& path, const std::string& value) const {
    support::WireClient client(daemon_.socket_path());
    ASSERT_EQ(support::write(client, path, value), "");
  }
  [[nodiscard]] std::string get(const std::string& path) const {
    support::WireClient client(daemon_.socket_path());
    return support::read(client, path);
  }
  /// Waits until the history has every earlier write, and returns its newest sequence number.
  std::string sync() {
    const std::string value = std::to_string(++syncs_);
    put("/sync", value);
    EXPECT_TRUE(support::eventually([&] { return vxs({"read", "/sync"}).out == value + "\n"; }));
    return SampleTest::parse_json_lines(vxs({"--json", "log", "-n", "1"}).out).at(0)["seq"].dump();
  }
  void disable_redaction() {
    const std::string file = daemon_.dir() + "/config.toml";
    std::ofstream(file) << "[history]\nredact-secrets = false\n";
    daemon_.options().args = {"--config", file};
    daemon_.restart();
  }
  /// Adds a VM whose disk never connects, so that the diagnosis quotes `params`.
  void add_vm() {
    const std::string frontend = "/local/domain/5/device/vbd/768";
    const std::string backend = "/local/domain/0/backend/qdisk/5/768";
    put("/local/domain/5/name", "db1");
    put(frontend + "/backend", backend);
    put(frontend + "/state", "1");
    put(backend + "/frontend", frontend);
    put(kParams, kTarget);
    put(backend + "/state", "1");
    put("/local/domain/0/device-model/5/state", "running");
    put("/local/domain/0/backend/vbd/6/768/hotplug-error",
        "iscsi://u%hunter2-which-is-cut-off-in-the-commit-message@h/i/0 does not exist.");
    put("/local/domain/0/backend/vbd/7/768/params",
        "first.last:hunter2" + std::string(60, 'p') + "@h");
    put("/vm/1/vncpasswd", "hunter2");
    put("/local/domain/5/console/vnc-pass", "hunter2");
    sync();
  }
  [[nodiscard]] bool history_has_secret() const {
    const std::string command = "cd " + daemon_.history_dir() +
                                " && (git cat-file --batch-all-objects --batch;"
                                " cat vxenstored/index/* 2>/dev/null) | grep -aq hunter2";
    return std::system(command.c_str()) == 0;
  }

  support::VxenstoredProcess daemon_{{.parent_dir = "/dev/shm"}};
  int syncs_ = 0;
};

TEST_F(SecretsTest, ReportMasksUnredactedHistory) {
  disable_redaction();
  add_vm();
  ASSERT_THAT(vxs({"why", "db1"}).out, testing::HasSubstr(kTarget));
  const std::string file = daemon_.dir() + "/report.tar.gz";
  ASSERT_EQ(vxs({"report", "db1", "--keep", "/", "-o", file}).exit_code, 0);
  EXPECT_EQ(vxs({"-R", file, "read", kParams}).out, std::string(kMasked) + '\n');
  EXPECT_THAT(
      vxs({"-R", file, "git", "cat-file", "--batch-all-objects", "--batch"}).out,
      testing::AllOf(testing::HasSubstr(kMasked), testing::Not(testing::HasSubstr("hunter2"))));
}

TEST_F(SecretsTest, HistoryIsMaskedByDefault) {
  add_vm();
  EXPECT_FALSE(history_has_secret());
  EXPECT_THAT(vxs({"redact", "--dry-run"}).out, testing::HasSubstr("No epoch holds"));
  EXPECT_EQ(vxs({"read", kParams}).out, std::string(kMasked) + '\n');
  EXPECT_EQ(get(kParams), kTarget);
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

TEST(CredentialNames, AreRecognisedInEverySpelling) {
  for (const std::string name : {"vnc-pass",      "vncpasswd",        "password",
                                 "root-password", "PASSWORD",         "adminPassword",
                                 "passwd2",       "password_hash",    "rootpw",
                                 "ROOT_PWD",      "adminpass",        "VNCPass",
                                 "pass",          "passphrase",       "secret",
                                 "client_secret", "credentials",      "auth-token",
                                 "apiToken",      "ACCESSTOKEN",      "private-key",
                                 "privateKey",    "PRIVATE_KEY",      "privkey",
                                 "APIKey",        "ssh_private_keys", "psk",
                                 "wifiPSK",       "pre-shared-key",   "secrets/db",
                                 "spice-ticket",  "id_rsa",           "tokenValue",
                                 "jwt",           "disk-key",         "user-data",
                                 "userdata",      "UserData",         "user_data/0",
                                 "vendor-data",   "cloud-config"}) {
    EXPECT_TRUE(store::is_credential_path("/local/domain/5/vm-data/" + name)) << name;
  }
  for (const std::string name : {"passthrough",
                                 "pci-pass-through",
                                 "PassThru",
                                 "bypass",
                                 "cache_bypass",
                                 "compass",
                                 "passive",
                                 "id_rsa_pub",
                                 "feature-set-password",
                                 "keymap",
                                 "key",
                                 "monkey",
                                 "hotkey",
                                 "ssh-public-key",
                                 "token",
                                 "token-bucket",
                                 "tokenizer",
                                 "password-file",
                                 "msec-retry",
                                 "user",
                                 "user-database",
                                 "meta-data",
                                 "vnc-port",
                                 "0",
                                 "-"}) {
    EXPECT_FALSE(store::is_credential_path("/local/domain/5/vm-data/" + name)) << name;
  }
}

TEST_F(SecretsTest, NamedCredentialsReachNoObjectOrIndex) {
  const std::string node = "/local/domain/5/console/vnc-pass";
  put(node, "hunter2-created");
  put(node, "hunter2-overwritten");
  put(node, "");
  put("/local/domain/5/vm-data/rootPassword", "hunter2-kept");
  put("/local/domain/5/vm-data/keymap", "en-gb");
  support::WireClient client(daemon_.socket_path());
  for (const bool conflicts : {false, true}) {
    const auto id = static_cast<std::uint32_t>(
        std::stoul(client.call(support::kTransactionStart, support::zstrings({""})).payload));
    (void)client.call(support::kRead, support::zstrings({node}), id);
    (void)client.call(support::kWrite, support::zstrings({node}) + "hunter2-transaction", id);
    put(conflicts ? node : "/tool/api-key", "hunter2-concurrent");
    EXPECT_EQ(client.call(support::kTransactionEnd, support::zstrings({"T"}), id).error(),
              conflicts ? "EAGAIN" : "");
  }
  sync();
  EXPECT_THAT(vxs({"log", "--failed"}).out, testing::HasSubstr("vnc-pass"));
  EXPECT_FALSE(history_has_secret());
  EXPECT_EQ(vxs({"read", "/local/domain/5/vm-data/keymap"}).out, "en-gb\n");
  EXPECT_EQ(get(node), "hunter2-concurrent");
}

TEST_F(SecretsTest, RedactWithoutPathCleansExistingHistory) {
  disable_redaction();
  add_vm();
  ASSERT_TRUE(history_has_secret());
  const VxsResult outcome = vxs({"redact", "--yes"});
  EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_THAT(outcome.out, testing::HasSubstr("Deleted 1 epoch."));
  EXPECT_FALSE(history_has_secret());
  EXPECT_EQ(vxs({"read", kParams}).out, std::string(kMasked) + '\n');
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

TEST_F(SecretsTest, RestoreSkipsMaskedValuesEvenWithForce) {
  put("/tool/a/params", kTarget);
  put("/tool/b/params", kTarget);
  put("/tool/c/params", kMasked);  // The client wrote this text; it was not masked.
  const std::string revision = sync();
  put("/tool/a/params", "newer");
  put("/tool/c/params", "newer");
  support::WireClient client(daemon_.socket_path());
  ASSERT_FALSE(client.call(support::kRm, support::zstrings({"/tool/b"})).is_error());
  sync();
  EXPECT_EQ(vxs({"restore", "/tool", "--at", revision, "--apply"}).exit_code, 1);
  const VxsResult outcome = vxs({"restore", "/tool", "--at", revision, "--apply", "--force"});
  EXPECT_THAT(outcome.err, testing::HasSubstr("skipped the value of /tool/a/params: it is masked"));
  EXPECT_THAT(outcome.err, testing::HasSubstr("skipped the value of /tool/b/params: it is masked"));
  EXPECT_THAT(outcome.out, testing::HasSubstr("forced: "));
  EXPECT_THAT(outcome.out, testing::Not(testing::HasSubstr("refused")));
  EXPECT_EQ(get("/tool/a/params"), "newer");
  EXPECT_EQ(get("/tool/b/params"), "");
  EXPECT_EQ(get("/tool/c/params"), kMasked);
}

TEST_F(SecretsTest, RestoreMasksItsOutputButWritesCompleteValues) {
  disable_redaction();
  put("/tool/a/params", "/dev/plain");
  put("/tool/b/params", "rbd:a:key=hunter2-old");
  put("/tool/vncpasswd", "");
  const std::string revision = sync();
  put("/tool/a/params", kTarget);
  put("/tool/b/params", "rbd:a:key=hunter2-new");
  put("/tool/vncpasswd", "hunter2");
  sync();
  for (const std::vector<std::string>& command :
       {std::vector<std::string>{"restore", "/tool", "--at", revision},
        {"--json", "restore", "/tool", "--at", revision},
        {"restore", "/tool", "--at", revision, "--apply", "--force"}}) {
    const std::string out = vxs(command).out;
    EXPECT_THAT(out, testing::Not(testing::HasSubstr("hunter2")));
    EXPECT_THAT(out, testing::HasSubstr(kMasked));
    EXPECT_THAT(out, testing::HasSubstr("/tool/b/params"));
  }
  EXPECT_EQ(get("/tool/b/params"), "rbd:a:key=hunter2-old");
}

TEST_F(SecretsTest, RecoveryFromGitLeavesMaskedValuesEmpty) {
  add_vm();
  daemon_.kill9();
  std::filesystem::remove_all(daemon_.journal_dir());
  daemon_.restart();
  EXPECT_EQ(get("/local/domain/5/name"), "db1");
  EXPECT_EQ(get(kParams), "");
  EXPECT_THAT(daemon_.output(), testing::HasSubstr(std::string("the value of ") + kParams));
}

}  // namespace
}  // namespace vxs::test
