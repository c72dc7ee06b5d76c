#include "tools/vxs/up_to_date.hh"

#include <fmt/format.h>
#include <poll.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string_view>
#include <thread>
#include <utility>

#include "tools/vxs/daemon_status.hh"
#include "tools/vxs/state_place.hh"

namespace vxs::tools {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds kPatience{2};
constexpr std::chrono::milliseconds kBetweenQuestions{10};
/// Back off after a failed query, because each query to a hung daemon leaks a thread.
constexpr std::chrono::seconds kAskAgainAfter{60};
constexpr int kWatchedWaitMs = 10'000;
constexpr int kUnwatchedWaitMs = 200;

bool is_same(std::string_view path, const std::string& repository) {
  std::error_code unseen;
  return std::filesystem::equivalent(path, repository, unseen);
}

/// Returns the socket of the daemon that writes to `repository`, or "" if there is no such daemon
/// or the repository is a copy.
std::string writers_socket(const std::string& repository) {
  std::ifstream file(repository + "/vxenstored/socket");
  std::string socket, written;
  const bool has_writer = std::getline(file, socket) && std::getline(file, written);
  return has_writer && is_same(written, repository) ? socket : std::string();
}

}  // namespace

tl::expected<void, std::string> bring_up_to_date(const std::string& repository) {
  const std::string socket = writers_socket(repository);
  if (socket.empty()) return {};
  const auto until = Clock::now() + kPatience;
  for (std::optional<Seq> wanted;;) {
    // A status query also makes the daemon publish its history.
    const auto status = ask_daemon(socket, kPatience);
    if (!status) return tl::make_unexpected(status.error());
    if (!is_same(told(*status, "history-repository"), repository)) return {};
    if (!wanted) wanted = told_number(*status, "durable-seq");
    const Seq there = told_number(*status, "history-seq");
    if (there >= *wanted) return {};
    const std::string_view state = told(*status, "history");
    if (state != "ok") {
      return tl::make_unexpected(
          fmt::format("the history is {} at #{}, but the store is at #{}; see the daemon's log",
                      state, there, *wanted));
    }
    if (Clock::now() >= until) {
      return tl::make_unexpected(
          fmt::format("the history is still at #{}, but the store is at #{}", there, *wanted));
    }
    std::this_thread::sleep_for(kBetweenQuestions);
  }
}

HistoryWatch::HistoryWatch(std::string repository)
    : repository_(std::move(repository)), events_(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)) {
  (void)watch_folders();
}

bool HistoryWatch::watch_folders() {
  const auto watch = [this](const char* folder) {
    return ::inotify_add_watch(events_.get(), (repository_ + folder).c_str(),
                               IN_MOVED_TO | IN_DELETE) >= 0;
  };
  // Records that need no commit only update the last-seq file in this directory. A clone does not
  // have the directory.
  (void)watch("/vxenstored");
  return watch("/refs/heads");
}

void HistoryWatch::wait() {
  // Add the watches again, because a directory may have been replaced.
  const bool is_watched = watch_folders();
  // One query is enough: the request to publish stays pending until the daemon has a new change.
  const std::string socket = Clock::now() < ask_at_ ? "" : writers_socket(repository_);
  if (!socket.empty() && !ask_daemon(socket, kPatience)) ask_at_ = Clock::now() + kAskAgainAfter;
  pollfd changed{events_.get(), POLLIN, 0};
  (void)::poll(&changed, 1, is_watched ? kWatchedWaitMs : kUnwatchedWaitMs);
  std::array<char, 4096> events;
  while (::read(events_.get(), events.data(), events.size()) > 0) {
  }
}

}  // namespace vxs::tools
