// Tests how a changed value of each configuration key is applied to a running daemon.
//
// IDs such as D15 in test names refer to docs/internals/conformance.md.
#include "daemon/reload/reconfigure.hh"

#include <gmock/gmock.h>

#include <cstdlib>
#include <filesystem>
#include <map>
#include <regex>
#include <set>
#include <sstream>

#include "daemon/config/settings.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon/quota_fixture.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::test {
namespace {

using config::Config;
using config::Quota;
using testing::Contains;
using testing::HasSubstr;
using testing::Not;

std::string source_file(const std::string& name) {
  return support::contents(std::string(std::getenv("VXS_SOURCE_DIR")) + "/" + name);
}

class Reconfigure : public QuotaTest {
 protected:
  Config read(const std::string& text) {
    const auto config = config::resolve({}, {{"file.toml", text}}, {});
    if (!config) ADD_FAILURE() << config.error().message;
    return config.value_or(Config());
  }
  void reload(const std::string& text) {
    daemon::reconfigure({.config = config_,
                         .server = server,
                         .journal = journal,
                         .trace = trace_,
                         .updater = updater_},
                        read(text));
  }

  support::TempDir dir_{"/dev/shm"};
  Config config_ = read("");
  logging::TraceFile trace_{dir_.path(), [](const std::string& path, std::uint64_t size_limit) {
                              return logging::open_trace_file(path, size_limit);
                            }};
  supervisor::Client supervisor_;
  daemon::LiveUpdater updater_{server.live_update(), supervisor_, config_.update_timeout, {}};
};

// Fails if a key is added without defining how a reload treats it.
TEST_F(Reconfigure, DetectsChangeOfEveryKeyInExampleFile) {
  const std::map<std::string, std::string> changed_values{{"run-dir", "'/x'"},
                                                          {"socket", "'/x'"},
                                                          {"pid-file", "'/x'"},
                                                          {"state-dir", "'/x'"},
                                                          {"journal-dir", "'/x'"},
                                                          {"log-dir", "'/x'"},
                                                          {"journal-max-size", "'300M'"},
                                                          {"on-reboot", "'restore'"},
                                                          {"log-level", "'debug'"},
                                                          {"history.guest-burst", "'65537K'"},
                                                          {"xen", "'off'"},
                                                          {"confinement", "false"},
                                                          {"keep-orphans", "true"},
                                                          {"large-directory-replies", "true"},
                                                          {"history.enabled", "false"},
                                                          {"history.redact", "['/a']"},
                                                          {"history.keep-free", "'7%'"},
                                                          {"history.max-size", "'7%'"},
                                                          {"history.max-age", "'7d'"},
                                                          {"history.storage", "'memory'"},
                                                          {"history.redact-secrets", "false"},
                                                          {"timeout.watch-event", "'7s'"},
                                                          {"timeout.update", "'7s'"},
                                                          {"quota.path-max", "77"},
                                                          {"trace.file", "'/x'"},
                                                          {"trace.control", "['+acc']"}};
  std::set<std::string> example_keys;
  std::istringstream lines(source_file("docs/vxenstored.toml.example"));
  std::string table;
  for (std::string line; std::getline(lines, line);) {
    std::smatch match;
    if (std::regex_match(line, match, std::regex("\\[([a-z-]+)\\]"))) table = match[1].str() + ".";
    if (!std::regex_search(line, match, std::regex("^#([a-z-]+) = "))) continue;
    const std::string name = table + match[1].str();
    const bool is_replicator_key = table == "replication." || table == "ha-store.";
    if (is_replicator_key) continue;
    example_keys.insert(name);
    const auto value = changed_values.find(name);
    const Config next = read(
        (table.empty() ? "" : "[" + table.substr(0, table.size() - 1) + "]\n") + match[1].str() +
        " = " + (value == changed_values.end() ? "70000" : value->second) + "\n");
    std::set<std::string> found;
    for (const auto& setting : daemon::settings()) {
      if (setting.format(config_) != setting.format(next)) found.insert(setting.name);
    }
    EXPECT_THAT(found, Contains(name));
    const Config after = daemon::merge_after_crash(next, config_);
    for (const auto& setting : daemon::settings()) {
      EXPECT_EQ(setting.format(after), setting.format(setting.apply ? next : config_))
          << setting.name;
    }
    // These keys also change the defaults of other keys.
    if (name != "run-dir" && name != "history.storage") {
      EXPECT_EQ(found.size(), 1U) << name;
    }
  }
  std::set<std::string> names;
  for (const auto& setting : daemon::settings()) names.insert(setting.name);
  EXPECT_EQ(names, example_keys);
}

TEST_F(Reconfigure, CrashDoesNotReduceJournalMaxSize) {
  const Config small = read("journal-max-size = '8M'\n");
  const Config large = read("journal-max-size = '300M'\n");
  EXPECT_EQ(daemon::merge_after_crash(small, large).journal_max_bytes, large.journal_max_bytes);
}

TEST_F(Reconfigure, ManPageListsSettingsThatWaitForNextBoot) {
  const std::string page = source_file("docs/man/vxenstored.toml.5");
  const auto from = page.find("wait for the next boot:");
  ASSERT_NE(from, std::string::npos);
  const std::string list = page.substr(from, page.find(".Pp", from) - from);
  std::set<std::string> man_page_keys;
  const std::regex word("[a-z.-]*[a-z]");
  std::istringstream lines(list);
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with(".Va ")) continue;
    const std::string names = line.substr(4);
    for (std::sregex_iterator at(names.begin(), names.end(), word), end; at != end; ++at) {
      man_page_keys.insert(at->str());
    }
  }
  std::set<std::string> restart_only;
  for (const auto& setting : daemon::settings()) {
    if (!setting.apply) restart_only.insert(setting.name);
  }
  EXPECT_EQ(man_page_keys, restart_only);
}

TEST_F(Reconfigure, QuotaChangeRejectedByJournalAppliesOnNextReload) {
  const std::string file = "[quota]\nwatches = 1\n";
  journal.append_errno = ENOSPC;
  reload(file);
  EXPECT_EQ(config_.quotas[Quota::kWatches], 512U);
  EXPECT_EQ(domains.global_quotas()[Quota::kWatches], 512U);
  journal.append_errno = 0;
  (void)server.tick();
  reload(file);
  EXPECT_EQ(config_.quotas[Quota::kWatches], 1U);
  EXPECT_EQ(watch(guest, "w", "1"), "OK");
  EXPECT_EQ(watch(guest, "w", "2"), "ENOSPC");
}

TEST_F(Reconfigure, RaisingLimitUnthrottlesGuest) {
  reload("[quota]\noutstanding = 1\n");
  send_request(guest, wire::kRead, zstrings({"none"}));
  server.apply_throttling();
  EXPECT_TRUE(rings.throttled_domains[5]);
  reload("[quota]\noutstanding = 2\n");
  server.apply_throttling();
  EXPECT_FALSE(rings.throttled_domains[5]);
}

TEST_F(Reconfigure, D15_EventsExpireAfterNewTimeout) {
  ASSERT_EQ(watch(guest, "w", "t"), "OK");
  reload("[timeout]\nwatch-event = 0\n");
  ASSERT_EQ(write(dom0, "/local/domain/5/w", ""), "OK");
  clock.now_us += 60'000'000;
  std::vector<daemon::Connection*> dirty;
  server.delivery().take_dirty_rings(dirty);  // simulates a full ring
  (void)server.tick();
  EXPECT_EQ(server.delivery().backpressure().losses().expired, 0U);
  reload("[timeout]\nwatch-event = '5s'\n");
  (void)server.tick();
  EXPECT_EQ(server.delivery().backpressure().losses().expired, 1U);
}

TEST_F(Reconfigure, JournalMaxSizeCanOnlyGrow) {
  reload("journal-max-size = '300M'\n");
  EXPECT_EQ(config_.journal_max_bytes, 300U << 20);
  reload("journal-max-size = '200M'\n");
  EXPECT_EQ(config_.journal_max_bytes, 300U << 20);
}

TEST_F(Reconfigure, AppliesOnlyTraceSwitchesChangedInFile) {
  reload("[trace]\ncontrol = ['+acc']\n");
  EXPECT_THAT(trace_.settings_text(), HasSubstr("acc: on"));
  ASSERT_TRUE(trace_.control("+tdb"));  // as if set by `CONTROL log`
  ASSERT_TRUE(trace_.control("-io"));
  reload("[trace]\ncontrol = ['+wrl']\n");
  EXPECT_EQ(trace_.settings_text(),
            "Log switch settings:\nobj: on\nio: off\nwrl: on\nacc: off\ntdb: on\n");
}

TEST_F(Reconfigure, KeepsPreviousTraceFileIfNewOneCannotBeOpened) {
  const std::string good = dir_.path() + "/trace";
  reload("[trace]\nfile = '" + good + "'\n");
  EXPECT_EQ(trace_.file(), good);
  reload("[trace]\nfile = '/no/such/directory'\n");
  ASSERT_TRUE(trace_.is_open());
  ASSERT_TRUE(trace_.append("test line\n"));
  EXPECT_THAT(support::contents(good), HasSubstr("test line"));
  EXPECT_EQ(config_.trace_file, good) << "the next reload must retry the new file";
  reload("");
  EXPECT_FALSE(trace_.is_open());
  std::filesystem::create_directory(dir_.path() + "/logs");
  reload("log-dir = '" + dir_.path() + "/logs'\n[trace]\nfile = 'new'\n");
  EXPECT_THAT(support::contents(dir_.path() + "/logs/new"), HasSubstr("***"));
}

}  // namespace
}  // namespace vxs::test
