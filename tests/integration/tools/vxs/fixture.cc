#include "tests/integration/tools/vxs/fixture.hh"

#include <signal.h>

#include <filesystem>
#include <nlohmann/json.hpp>
#include <sstream>

namespace vxs::test {

void copy_from_daemon(const support::VxenstoredProcess& daemon, const std::string& from,
                      const std::string& to) {
  const pid_t history = daemon.history_pid();
  daemon.stop_daemon();
  support::stop_process(history);
  std::filesystem::copy(from, to, std::filesystem::copy_options::recursive);
  ::kill(history, SIGCONT);
  daemon.resume_daemon();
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
