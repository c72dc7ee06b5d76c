#include "tools/vxs/history_order.hh"

#include <fmt/format.h>

#include <chrono>
#include <sstream>
#include <thread>

#include "tools/vxs/daemon_status.hh"
#include "tools/vxs/permission.hh"

namespace vxs::tools {
namespace {

using Clock = std::chrono::steady_clock;

/// Maximum time to wait without a progress report. The history writer may be lagging behind the
/// store or waiting for a lock.
constexpr std::chrono::seconds kPatienceWithHistory{30};
constexpr std::chrono::milliseconds kBetweenLooks{100};

tl::expected<std::string, std::string> ask(const Location& location,
                                           const std::vector<std::string>& words) {
  std::string arguments;
  for (const std::string& word : words) arguments.append(word).push_back('\0');
  auto answer = ask_daemon_text(location.socket, "vxs-history", arguments);
  if (answer || is_permission_error(answer.error())) return answer;
  return tl::make_unexpected(
      answer.error() + "; start vxenstored first, because only the daemon can modify the history");
}

}  // namespace

tl::expected<void, std::string> order_of_daemon(
    const Location& location, const std::vector<std::string>& words,
    const std::function<void(std::uint64_t done, std::uint64_t all)>& busy) {
  const auto number = ask(location, words);
  if (!number) return tl::make_unexpected(number.error());
  std::string answer = *number;
  for (auto heard = Clock::now(); !answer.starts_with("error ");) {
    const auto next = ask(location, {"status", *number});
    if (!next) return tl::make_unexpected(next.error());
    answer = *next;
    if (answer == "done") return {};
    std::istringstream text(answer);
    std::string state;
    std::uint64_t done = 0;
    std::uint64_t all = 0;
    if (text >> state >> done >> all) {
      busy(done, all);
      heard = Clock::now();
    }
    if (answer == "unknown") {
      return tl::make_unexpected(
          std::string("the daemon restarted before the command finished; a redaction resumes "
                      "automatically. Repeat the command to wait for completion"));
    }
    if (Clock::now() - heard > kPatienceWithHistory) {
      return tl::make_unexpected(fmt::format(
          "timed out after {} s waiting for the history writer; the command stays queued and runs "
          "when the history resumes. See 'vxs status' and the daemon's log",
          kPatienceWithHistory.count()));
    }
    std::this_thread::sleep_for(kBetweenLooks);
  }
  return tl::make_unexpected(answer.substr(answer.find(' ') + 1));
}

}  // namespace vxs::tools
