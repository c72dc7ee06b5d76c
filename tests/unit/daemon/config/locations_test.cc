// Tests path resolution. The order of precedence is options, environment, file, defaults.
//
// IDs such as A1 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>

#include "tests/unit/daemon/config/config_fixture.hh"

namespace vxs::config {
namespace {

using ::testing::HasSubstr;

class Locations : public ConfigTest {};

TEST_F(Locations, A1_UsesCompiledInPathsByDefault) {
  const Config config = parse_valid({});
  EXPECT_EQ(config.run_dir, "/var/run/xenstored");
  EXPECT_EQ(config.socket_path, "/var/run/xenstored/socket");
  EXPECT_EQ(config.state_dir, "/var/lib/vxenstored");
  EXPECT_EQ(config.journal_dir, "/run/vxenstored/journal");
}

TEST_F(Locations, A1_RundirVariableMovesSocketStateAndJournal) {
  environment_.xenstored_rundir = "/r";
  const Config config = parse_valid({});
  EXPECT_EQ(config.run_dir, "/r");
  EXPECT_EQ(config.socket_path, "/r/socket");
  EXPECT_EQ(config.state_dir, "/r/state");
  EXPECT_EQ(config.journal_dir, "/r/.vxenstored/journal");
}

TEST_F(Locations, A1_PathVariableMovesTheSocketOnly) {
  environment_.xenstored_rundir = "/r";
  environment_.xenstored_path = "/p/sock";
  const Config config = parse_valid({});
  EXPECT_EQ(config.run_dir, "/r");
  EXPECT_EQ(config.socket_path, "/p/sock");
}

TEST_F(Locations, A1_EmptyVariablesCountAsUnset) {
  environment_.xenstored_rundir = "";
  environment_.xenstored_path = "";
  const Config config = parse_valid({});
  EXPECT_EQ(config.run_dir, "/var/run/xenstored");
  EXPECT_EQ(config.socket_path, "/var/run/xenstored/socket");
  EXPECT_EQ(config.state_dir, "/var/lib/vxenstored");
}

TEST_F(Locations, JournalIsInRundir) {
  environment_.xenstored_rundir = "/r";
  EXPECT_EQ(parse_valid({"--state-dir=/s"}).journal_dir, "/r/.vxenstored/journal");
}

TEST_F(Locations, JournalAndStateDirectoryMustDiffer) {
  EXPECT_THAT(parse_error({"--state-dir=/s", "--journal-dir=/x/../s"}), HasSubstr("must differ"));
}

TEST_F(Locations, ResolvesRelativePathsAgainstWorkingDirectory) {
  // The daemon later changes directory to "/", so relative paths must be resolved first.
  const Config config = parse_valid({"-F", "pid", "--state-dir", "./s", "--journal-dir", "../j"});
  EXPECT_EQ(config.pid_file, "/somewhere/pid");
  EXPECT_EQ(config.state_dir, "/somewhere/s");
  EXPECT_EQ(config.journal_dir, "/j");
  environment_.xenstored_rundir = "run";
  EXPECT_EQ(parse_valid({}).socket_path, "/somewhere/run/socket");
}

TEST_F(Locations, I12_RelativeTraceFileIsUnderTheLogDirectory) {
  EXPECT_EQ(parse_valid({"-T", "trace.log"}).trace_file, "/var/lib/xen/xenstore/trace.log");
  const std::string file = write_file("log-dir = \"/logs\"\n[trace]\nfile = \"t\"\n");
  EXPECT_EQ(parse_valid({"--config", file}).trace_file, "/logs/t");
}

TEST_F(Locations, OptionsOverrideEnvironmentWhichOverridesFile) {
  const std::string file = write_file(
      "run-dir = \"/file/run\"\nsocket = \"/file/socket\"\nstate-dir = \"/file/state\"\n"
      "history = false\n[quota]\nnodes = 5\nwatches = 6\n");
  Config config = parse_valid({"--config", file});
  EXPECT_EQ(config.run_dir, "/file/run");
  EXPECT_EQ(config.socket_path, "/file/socket");
  EXPECT_EQ(config.state_dir, "/file/state");
  EXPECT_EQ(config.journal_dir, "/file/run/.vxenstored/journal");
  EXPECT_FALSE(config.history_enabled);

  environment_.xenstored_rundir = "/env/run";
  environment_.xenstored_path = "/env/socket";
  config = parse_valid({"--config", file, "--history=on", "-E", "7"});
  EXPECT_EQ(config.run_dir, "/env/run");
  EXPECT_EQ(config.socket_path, "/env/socket");
  EXPECT_EQ(config.state_dir, "/file/state");  // the variable only changes the default
  EXPECT_TRUE(config.history_enabled);
  EXPECT_EQ(config.quotas[Quota::kNodes], 7U);
  EXPECT_EQ(config.quotas[Quota::kWatches], 6U);
  EXPECT_EQ(parse_valid({"--config", file, "--state-dir=/opt"}).state_dir, "/opt");
}

TEST_F(Locations, ReadsDefaultFileUnlessAnotherIsGiven) {
  EXPECT_TRUE(parse_valid({}).history_enabled);
  environment_.default_config_file = write_file("history = false\n", "default.toml");
  EXPECT_FALSE(parse_valid({}).history_enabled);
  EXPECT_EQ(parse_valid({}).config_file, environment_.default_config_file);
  const std::string other = write_file("", "other.toml");
  EXPECT_TRUE(parse_valid({"--config", other}).history_enabled);
}

TEST_F(Locations, DefaultJournalLimitScalesWithMemoryAndDisk) {
  constexpr std::uint64_t kMib = 1U << 20;
  EXPECT_EQ(parse_valid({}).journal_max_bytes, 256 * kMib);
  environment_.memory_bytes = 1000 * kMib;
  EXPECT_EQ(parse_valid({}).journal_max_bytes, 100 * kMib);
  environment_.memory_bytes = 100 * kMib;
  EXPECT_EQ(parse_valid({}).journal_max_bytes, 64 * kMib);
  // Regression test: the journal could fill /run, which other services need to start and stop.
  environment_.file_system_bytes = [](const std::string& directory) {
    return directory == "/run/vxenstored/journal" ? 100 * kMib : 0;
  };
  EXPECT_EQ(parse_valid({}).journal_max_bytes, 25 * kMib);
  environment_.file_system_bytes = [](const std::string&) { return kMib; };
  EXPECT_EQ(parse_valid({}).journal_max_bytes, 4 * kMib);
  const std::string file = write_file("journal-max-size = '8M'\n");
  EXPECT_EQ(parse_valid({"--config", file}).journal_max_bytes, 8 * kMib);
}

TEST_F(Locations, RestoresAfterRebootByDefaultOnlyWithoutXen) {
  EXPECT_TRUE(parse_valid({}).restore_on_reboot(false));
  EXPECT_FALSE(parse_valid({}).restore_on_reboot(true));
  EXPECT_TRUE(parse_valid({"--on-reboot=restore"}).restore_on_reboot(true));
  EXPECT_FALSE(parse_valid({"--on-reboot=reset"}).restore_on_reboot(false));
}

TEST_F(Locations, ResolveAppliesToolOverrides) {
  environment_.xenstored_rundir = "/r";
  const auto config =
      resolve([](Config& overrides) { overrides.state_dir = "/s"; }, {}, environment_);
  ASSERT_TRUE(config.has_value());
  EXPECT_EQ(config->state_dir, "/s");
  EXPECT_EQ(config->socket_path, "/r/socket");
}

}  // namespace
}  // namespace vxs::config
