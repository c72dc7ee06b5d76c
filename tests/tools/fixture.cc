#include "tests/tools/fixture.hh"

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

std::vector<nlohmann::json> SampleTest::objects(const std::string& text) {
  std::vector<nlohmann::json> all;
  for (const std::string& line : lines(text)) all.push_back(nlohmann::json::parse(line));
  return all;
}

std::vector<std::string> SampleTest::lines(const std::string& text) {
  std::vector<std::string> all;
  std::istringstream stream(text);
  for (std::string line; std::getline(stream, line);) all.push_back(line);
  return all;
}

std::vector<std::string> SampleTest::seqs(const std::string& text) {
  std::vector<std::string> all;
  for (const std::string& line : lines(text)) {
    std::istringstream words(line);
    std::string word;
    words >> word;
    all.push_back(word);
  }
  return all;
}

}  // namespace vxs::test
