// Checks that the man pages match the program's options and configuration keys.
#include <gmock/gmock.h>

#include <cstdlib>
#include <regex>
#include <set>
#include <sstream>

#include "tests/support/contents.hh"
#include "tests/unit/daemon/config/config_fixture.hh"

namespace vxs::config {
namespace {

std::string source_file(const std::string& name) {
  const char* source = std::getenv("VXS_SOURCE_DIR");
  return support::contents(std::string(source ? source : ".") + "/" + name);
}

std::set<std::string> matches(const std::string& text, const std::string& pattern) {
  const std::regex expression(pattern);
  std::set<std::string> found;
  for (std::sregex_iterator it(text.begin(), text.end(), expression), end; it != end; ++it) {
    found.insert((*it)[1].str());
  }
  return found;
}

class Manual : public ConfigTest {};

// In mdoc, an option's entry has the form ".It Fl F Ar file , Fl -pid-file Ar file".
TEST_F(Manual, OptionsMatchHelp) {
  const std::string help = parse({"--help"}).error().message;
  const std::string page = source_file("docs/man/vxenstored.8");
  std::string entries;
  std::istringstream lines(page);
  for (std::string line; std::getline(lines, line);) {
    if (line.rfind(".It Fl", 0) == 0) entries += line + "\n";
  }
  // In the help text, option names are at the start of a line: "  -F,--pid-file FILE  …". Since
  // version 2.5, CLI11 aligns the long names in a second column.
  std::string names;
  for (const std::string& column : matches(help, "(?:^|\n) {2,10}((?:-[A-Za-z], *)*-[-A-Za-z]+)"))
    names += column + "\n";
  const auto in_help = matches(names, "(?:^|[, \n])-(-?[A-Za-z][-a-z]*)");
  EXPECT_GT(in_help.size(), 30U);
  EXPECT_EQ(matches(entries, "Fl (-?[A-Za-z][-a-z]*)"), in_help);
}

TEST_F(Manual, KeysMatchExampleFile) {
  const auto in_example =
      matches(source_file("docs/vxenstored.toml.example"), "(?:^|\n)#?([a-z-]+) = ");
  EXPECT_GT(in_example.size(), 20U);
  EXPECT_EQ(matches(source_file("docs/man/vxenstored.toml.5"), "\n\\.It Va ([a-z-]+)"), in_example);
}

}  // namespace
}  // namespace vxs::config
