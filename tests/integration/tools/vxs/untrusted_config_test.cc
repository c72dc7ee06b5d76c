// Tests of vxs on an untrusted copy of a history, whose Git configuration tries to execute
// programs.
#include <gmock/gmock.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/contents.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;

class UntrustedConfigTest : public SampleTest {
 protected:
  UntrustedConfigTest() {
    EXPECT_EQ(stock_git("read-tree main"), 0) << "git is required (apt install git)";
    fs::create_directories(dir_.path() + "/tree");
    fs::create_directories(dir_.path() + "/run");
    std::ofstream(repository_.path() + "/config", std::ios::app)
        << "[core]\n\tbare = false\n\tworktree = " << dir_.path() << "/tree\n"
        << script_setting("core", "fsmonitor") << script_setting("core", "sshCommand")
        << script_setting("core", "pager") << script_setting("core", "editor")
        << script_setting("core", "askPass") << script_setting("core", "gitProxy")
        << script_setting("core", "alternateRefsCommand") << script_setting("core", "hooksPath")
        << script_setting("pager", "fsck") << script_setting("pager", "log")
        << script_setting("diff", "external") << script_setting("gpg", "program")
        << script_setting("credential", "helper") << script_setting("uploadpack", "packObjectsHook")
        << script_setting("filter \"x\"", "smudge") << script_setting("diff \"x\"", "textconv")
        << "[extensions]\n\tpartialClone = evil\n"
        << "[protocol \"ext\"]\n\tallow = always\n[remote \"evil\"]\n\tpromisor = true\n\turl = "
           "ext::"
        << create_script("remote") << " x\n";
  }

  /// Creates a script that appends `name` to `execution_log_`, and returns the script's path.
  std::string create_script(const std::string& name) {
    const std::string path = dir_.path() + "/program-" + name;
    std::ofstream(path) << "#!/bin/sh\necho " << name << " >>" << execution_log_ << "\nexit 1\n";
    fs::permissions(path, fs::perms::owner_all);
    return path;
  }
  std::string script_setting(const std::string& section, const std::string& key) {
    return "[" + section + "]\n\t" + key + " = " + create_script(key) + "\n";
  }
  [[nodiscard]] int stock_git(const std::string& arguments) const {
    return std::system(("GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null git --git-dir='" +
                        repository_.path() + "' " + arguments + " >/dev/null 2>&1")
                           .c_str());
  }
  /// Returns the names of the scripts that were executed since the last call.
  std::string take_execution_log() {
    std::string text = support::contents(execution_log_);
    fs::remove(execution_log_);
    return text;
  }
  void remove_object(const store::ObjectId& id) {
    const std::string hex = id.hex();
    fs::remove(repository_.path() + "/objects/" + hex.substr(0, 2) + "/" + hex.substr(2));
  }

  std::string execution_log_ = dir_.path() + "/executed";
};

TEST_F(UntrustedConfigTest, NoCommandExecutesConfiguredPrograms) {
  (void)stock_git("fsck");
  ASSERT_THAT(take_execution_log(), HasSubstr("fsmonitor")) << "stock git must execute the script";
  const std::vector<std::vector<std::string>> commands{{"log", "-p"},
                                                       {"show", "5"},
                                                       {"ls", "--at", "5", "/"},
                                                       {"diff", "3", "8"},
                                                       {"blame", "/tool"},
                                                       {"log", "--failed"},
                                                       {"path", "/tool"},
                                                       {"status"},
                                                       {"quota"},
                                                       {"fsck"},
                                                       {"export", dir_.path() + "/stream"},
                                                       {"import", dir_.path() + "/stream"}};
  for (const auto& command : commands) {
    const VxsResult run = vxs(command);
    EXPECT_EQ(take_execution_log(), "") << command.front() << ": " << run.out << run.err;
  }
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

TEST_F(UntrustedConfigTest, FsckReportsMissingCommitWithoutExecutingPrograms) {
  // Remove a commit that another commit references, then the head of `main`, which only a ref
  // references.
  for (const store::ObjectId& missing : {history_.create, history_.remove}) {
    remove_object(missing);
    const VxsResult run = vxs({"fsck", "--json"});
    EXPECT_EQ(run.exit_code, 1);
    const auto entries = parse_json_lines(run.out);
    EXPECT_TRUE(std::any_of(entries.begin(), entries.end(), [&](const nlohmann::json& entry) {
      return entry.value("component", "") == "history" &&
             entry["message"].get<std::string>().find(missing.hex()) != std::string::npos;
    })) << run.out;
  }
  EXPECT_EQ(take_execution_log(), "");
}

TEST_F(UntrustedConfigTest, IgnoresMalformedConfiguration) {
  std::ofstream(repository_.path() + "/config") << "[core\n";
  EXPECT_EQ(vxs({"log"}).exit_code, 0);
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

}  // namespace
}  // namespace vxs::test
