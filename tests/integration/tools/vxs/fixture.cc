#include "tests/integration/tools/vxs/fixture.hh"

#include <signal.h>
#include <sys/wait.h>

#include <filesystem>
#include <nlohmann/json.hpp>
#include <sstream>

namespace vxs::test {

void copy_from_daemon(pid_t daemon, const std::string& from, const std::string& to) {
  ASSERT_EQ(::kill(daemon, SIGSTOP), 0);
  ASSERT_EQ(::waitpid(daemon, nullptr, WUNTRACED), daemon);
  std::filesystem::copy(from, to, std::filesystem::copy_options::recursive);
  ASSERT_EQ(::kill(daemon, SIGCONT), 0);
}

std::vector<nlohmann::json> SampleTest::parse_json_lines(const std::string& text) {
  std::vector<nlohmann::json> result;
  for (const std::string& line : lines(text)) result.push_back(nlohmann::json::parse(line));
  return result;
}

std::vector<std::string> SampleTest::lines(const std::string& text) {
  std::vector<std::string> result;
  std::istringstream stream(text);
  for (std::string line; std::getline(stream, line);) result.push_back(line);
  return result;
}

std::vector<std::string> SampleTest::seqs(const std::string& text) {
  std::vector<std::string> result;
  for (const std::string& line : lines(text)) {
    std::istringstream columns(line);
    std::string first_column;
    columns >> first_column;
    result.push_back(first_column);
  }
  return result;
}

}  // namespace vxs::test
