// Checks that the man pages, --help and the shell completions list the same commands and options.
#include <gmock/gmock.h>

#include <algorithm>
#include <filesystem>
#include <regex>
#include <set>
#include <sstream>

#include "tests/integration/tools/vxs/fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/shell.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

const std::vector<std::string> kCommands{
    "why",    "vms",     "log",    "show",  "ls",     "read",   "diff",    "top",   "restore",
    "wait",   "watches", "report", "blame", "path",   "status", "metrics", "quota", "fsck",
    "export", "import",  "pool",   "pin",   "redact", "web",    "ingest",  "git",   "stop"};

/// Extracts the option names, such as "--follow" and "-p", from the option column of `help`.
std::set<std::string> parse_help_options(const std::string& help) {
  std::set<std::string> options;
  const std::regex line("^  (?:    )?(-[^ ].*)$", std::regex::multiline);
  const std::regex option("(^|,)(--?[A-Za-z][A-Za-z-]*)");
  for (auto match = std::sregex_iterator(help.begin(), help.end(), line);
       match != std::sregex_iterator(); ++match) {
    std::string text = (*match)[1].str();
    if (text.compare(2, 2, ", ") == 0) text.erase(3, 1);  // Drop the space in "-n, --limit".
    const std::string names = text.substr(0, text.find(' '));
    for (auto name = std::sregex_iterator(names.begin(), names.end(), option);
         name != std::sregex_iterator(); ++name) {
      options.insert((*name)[2].str());
    }
  }
  return options;
}

/// Extracts the option names from the .It lines of a man page section, such as "Fl p , Fl -patch".
std::set<std::string> parse_man_options(const std::string& section) {
  std::set<std::string> options;
  const std::regex item("^\\.It Fl (.*)$", std::regex::multiline);
  for (auto match = std::sregex_iterator(section.begin(), section.end(), item);
       match != std::sregex_iterator(); ++match) {
    std::istringstream words("Fl " + (*match)[1].str());
    for (std::string word; words >> word;) {
      if (word == "Fl" && words >> word) options.insert("-" + word);
    }
  }
  return options;
}

std::string read_man_page(const std::string& name) {
  return support::contents(support::required_env("VXS_SOURCE_DIR") + "/docs/man/" + name);
}

/// Returns the ".Ss <command>" subsection of `page`, or "" if there is none.
std::string command_section(const std::string& page, const std::string& command) {
  const std::size_t begin = page.find("\n.Ss " + command + "\n");
  if (begin == std::string::npos) return "";
  const std::size_t end = std::min(page.find("\n.Ss ", begin + 1), page.find("\n.Sh ", begin + 1));
  return page.substr(begin, end - begin);
}

TEST(ManualTest, GlobalOptionsMatchHelp) {
  const std::string page = read_man_page("vxs.1");
  const std::size_t begin = page.find(".Sh DESCRIPTION");
  const std::string common = page.substr(begin, page.find("\n.Sh COMMANDS") - begin);
  EXPECT_EQ(parse_man_options(common), parse_help_options(run_vxs({"--help"}).out));
  EXPECT_EQ(parse_man_options(common).count("--state-dir"), 1u);
}

TEST(ManualTest, CommandOptionsMatchHelp) {
  const std::string page = read_man_page("vxs-history.1") + read_man_page("vxs-admin.1");
  for (const std::string& command : kCommands) {
    const std::string section = command_section(page, command);
    EXPECT_NE(section, "") << command;
    std::set<std::string> options = parse_help_options(run_vxs({command, "--help"}).out);
    options.erase("-h");
    options.erase("--help");
    EXPECT_EQ(parse_man_options(section), options) << command;
  }
}

TEST(ManualTest, CommandListMatchesHelp) {
  const std::string help = run_vxs({"--help"}).out;
  const std::string commands = help.substr(0, help.find("Global options:"));
  std::set<std::string> listed;
  const std::regex line("^  ([a-z]+) ", std::regex::multiline);
  for (auto match = std::sregex_iterator(commands.begin(), commands.end(), line);
       match != std::sregex_iterator(); ++match) {
    listed.insert((*match)[1].str());
  }
  std::set<std::string> expected(kCommands.begin(), kCommands.end());
  expected.insert({"help", "version"});
  EXPECT_EQ(listed, expected);
}

TEST(ManualTest, EveryCommandHasExamplesAndNoParserInternals) {
  for (const std::string& command : kCommands) {
    const std::string help = run_vxs({"help", command}).out;
    EXPECT_THAT(help, testing::HasSubstr("\nUsage: vxs " + command + ' '));
    EXPECT_THAT(help, testing::HasSubstr("\nExamples:\n  vxs " + command));
    EXPECT_THAT(help,
                testing::Not(testing::ContainsRegex("REQUIRED|Excludes|UINT|MOMENT|[0-9]x\\)")));
  }
}

std::string shell_output(const std::string& command) {
  const CapturedOutput result = support::run_in_shell(command);
  EXPECT_EQ(result.wait_status, 0) << command;
  return result.text;
}

/// Returns the Bash completions for word number `cursor` of `words`, using the daemon at `socket`.
std::string bash_complete(const std::string& words, int cursor, const std::string& socket = "") {
  const std::string source = support::required_env("VXS_SOURCE_DIR") + "/tools/vxs/completion/vxs";
  const std::string vxs = vxs_binary();
  const std::string script =
      "export XENSTORED_PATH=" + socket + "; PATH=" + vxs.substr(0, vxs.rfind('/')) + ":$PATH; . " +
      source + "; COMP_WORDS=(vxs " + words + "); COMP_CWORD=" + std::to_string(cursor) +
      "; _vxs; echo ${COMPREPLY[@]}";
  return shell_output("bash -c '" + script + "'");
}

TEST(ManualTest, BashCompletesCommandsAndOptions) {
  for (const std::string& command : kCommands) {
    EXPECT_EQ(bash_complete(command, 1), command + "\n");
  }
  EXPECT_EQ(bash_complete("pin a", 2), "add\n");
  EXPECT_EQ(bash_complete("pool re", 2), "release recover remove renew restore\n");
  EXPECT_EQ(bash_complete("top conf", 2), "conflicts\n");
  EXPECT_EQ(bash_complete("help bl", 2), "blame\n");
  EXPECT_EQ(bash_complete("--config /etc/x log --lim", 4), "--limit\n");
  EXPECT_EQ(bash_complete("log --si", 2), "--since\n");
  EXPECT_EQ(bash_complete("log --op intro", 3), "introduced\n");
  EXPECT_EQ(bash_complete("--color ne", 2), "never\n");
}

TEST(ManualTest, FishAndZshCompleteLikeBash) {
  support::require_package("fish", "command -v fish");
  support::require_package("zsh", "command -v zsh");
  const support::TempDir dir;
  const std::string source = support::required_env("VXS_SOURCE_DIR") + "/tools/vxs/completion/";
  // Use the same directory layout as the packages.
  const std::pair<const char*, const char*> files[]{
      {"vxs", "/bash-completion/completions"},
      {"vxs.fish", "/fish/vendor_completions.d"},
      {"_vxs", "/zsh/vendor-completions"},
  };
  for (const auto& [file, directory] : files) {
    std::filesystem::create_directories(dir.path() + directory);
    std::filesystem::copy_file(source + file, dir.path() + directory + '/' + file);
  }
  const std::string vxs = vxs_binary();
  const std::string path = "PATH=" + vxs.substr(0, vxs.rfind('/')) + ":$PATH ";
  const std::string fish = "'source " + dir.path() +
                           "/fish/vendor_completions.d/vxs.fish; complete -C \"vxs log --si\"'";
  EXPECT_EQ(shell_output(path + "fish --no-config -c " + fish), "--since\n");
  const std::string zsh = "'fpath=(" + dir.path() +
                          "/zsh/vendor-completions $fpath); autoload -U _vxs;"
                          "compadd() { print -r -- \"$@\"; };"
                          "words=(vxs log --si); CURRENT=3; PREFIX=--si; _vxs'";
  EXPECT_EQ(shell_output(path + "zsh -f -c " + zsh), "-- --since\n");
}

// Regression test: `compgen -W` expands its word list, so a VM name could execute a command.
TEST(ManualTest, Bug_BashCompletionDoesNotExecuteVmNames) {
  const support::VxenstoredProcess daemon;
  support::WireClient client(daemon.socket_path());
  const std::string marker_file = daemon.dir() + "/proof";
  const std::string malicious_name = "web$(touch${IFS}" + marker_file + ")";
  ASSERT_EQ(support::write(client, "/local/domain/7/name", malicious_name), "");
  ASSERT_EQ(support::write(client, "/local/domain/8/name", "web1"), "");
  ASSERT_EQ(support::write(client, "/local/domain/9/name", "web`touch " + marker_file + "`"), "");
  EXPECT_EQ(bash_complete("why we", 2, daemon.socket_path()), "web1\n");
  EXPECT_FALSE(std::filesystem::exists(marker_file));
}

}  // namespace
}  // namespace vxs::test
