// Tests of vxs on an untrusted copy of a history, whose Git configuration tries to execute
// programs.
#include <gmock/gmock.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "tests/support/contents.hh"
#include "tests/tools/fixture.hh"

namespace vxs::test {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;

class ForeignConfigTest : public SampleTest {
 protected:
  ForeignConfigTest() {
    EXPECT_EQ(stock_git("read-tree main"), 0) << "git is required (apt install git)";
    fs::create_directories(dir_.path() + "/tree");
    fs::create_directories(dir_.path() + "/run");
    std::ofstream(repository_.path() + "/config", std::ios::app)
        << "[core]\n\tbare = false\n\tworktree = " << dir_.path() << "/tree\n"
        << run_by("core", "fsmonitor") << run_by("core", "sshCommand") << run_by("core", "pager")
        << run_by("core", "editor") << run_by("core", "askPass") << run_by("core", "gitProxy")
        << run_by("core", "alternateRefsCommand") << run_by("core", "hooksPath")
        << run_by("pager", "fsck") << run_by("pager", "log") << run_by("diff", "external")
        << run_by("gpg", "program") << run_by("credential", "helper")
        << run_by("uploadpack", "packObjectsHook") << run_by("filter \"x\"", "smudge")
        << run_by("diff \"x\"", "textconv") << "[extensions]\n\tpartialClone = evil\n"
        << "[protocol \"ext\"]\n\tallow = always\n[remote \"evil\"]\n\tpromisor = true\n\turl = "
           "ext::"
        << program("remote") << " x\n";
  }

  /// Creates a script that appends `name` to `execution_log_`, and returns the script's path.
  std::string program(const std::string& name) {
    const std::string path = dir_.path() + "/program-" + name;
    std::ofstream(path) << "#!/bin/sh\necho " << name << " >>" << marks_ << "\nexit 1\n";
    fs::permissions(path, fs::perms::owner_all);
    return path;
  }
  std::string run_by(const std::string& section, const std::string& key) {
    return "[" + section + "]\n\t" + key + " = " + program(key) + "\n";
  }
  [[nodiscard]] int stock_git(const std::string& arguments) const {
    return std::system(("GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null git --git-dir='" +
                        repository_.path() + "' " + arguments + " >/dev/null 2>&1")
                           .c_str());
  }
  /// Returns the names of the scripts that were executed since the last call.
  std::string marks() {
    std::string text = support::contents(marks_);
    fs::remove(marks_);
    return text;
  }
  void remove_object(const store::ObjectId& id) {
    const std::string hex = id.hex();
    fs::remove(repository_.path() + "/objects/" + hex.substr(0, 2) + "/" + hex.substr(2));
  }

  std::string marks_ = dir_.path() + "/marks";
};

TEST_F(ForeignConfigTest, NoCommandExecutesConfiguredPrograms) {
  (void)stock_git("fsck");
  ASSERT_THAT(marks(), HasSubstr("fsmonitor")) << "stock git must execute the script";
  const std::vector<std::vector<std::string>> commands{{"log", "-p"},
                                                       {"show", "5"},
                                                       {"at", "5", "ls", "/"},
                                                       {"diff", "3", "8"},
                                                       {"blame", "/tool"},
                                                       {"conflicts"},
                                                       {"path", "/tool"},
                                                       {"status"},
                                                       {"quota"},
                                                       {"fsck"},
                                                       {"export", dir_.path() + "/stream"},
                                                       {"import", dir_.path() + "/stream"}};
  for (const auto& command : commands) {
    const Outcome run = vxs(command);
    EXPECT_EQ(marks(), "") << command.front() << ": " << run.out << run.err;
  }
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

TEST_F(ForeignConfigTest, FsckReportsMissingCommitWithoutExecutingPrograms) {
  // Remove a commit that another commit references, then the head of main, which only a ref
  // references.
  for (const store::ObjectId& missing : {history_.create, history_.remove}) {
    remove_object(missing);
    const Outcome run = vxs({"fsck", "--json"});
    EXPECT_EQ(run.exit_code, 1);
    const auto all = objects(run.out);
    EXPECT_TRUE(std::any_of(all.begin(), all.end(), [&](const nlohmann::json& each) {
      return each.value("component", "") == "history" &&
             each["message"].get<std::string>().find(missing.hex()) != std::string::npos;
    })) << run.out;
  }
  EXPECT_EQ(marks(), "");
}

TEST_F(ForeignConfigTest, IgnoresMalformedConfiguration) {
  std::ofstream(repository_.path() + "/config") << "[core\n";
  EXPECT_EQ(vxs({"log"}).exit_code, 0);
  EXPECT_EQ(vxs({"fsck"}).exit_code, 0);
}

}  // namespace
}  // namespace vxs::test
