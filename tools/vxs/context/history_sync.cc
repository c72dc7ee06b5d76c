#include "tools/vxs/context/history_sync.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <climits>
#include <filesystem>
#include <string_view>
#include <thread>
#include <utility>

#include "daemon/client/query/queries.hh"
#include "store/base/result.hh"
#include "store/base/shell_text.hh"
#include "store/base/text.hh"

namespace vxs::tools {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds kCreationTimeout{10};
constexpr std::chrono::milliseconds kQueryInterval{10};
/// Back off after a failed query, because each query to a hung daemon leaks a thread.
constexpr std::chrono::seconds kRetryDelay{60};
constexpr int kInotifyTimeoutMs = 10'000;
constexpr int kPollIntervalMs = 200;

bool awaits_first_commit(const std::string& repository, const client::Status& status) {
  std::error_code error;
  return status.history_seq.value_or(0) == 0 &&
         !std::filesystem::exists(repository + "/refs/heads/main", error) && !error;
}

}  // namespace

bool is_same_directory(const std::string& first, const std::string& second) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  if (fs::equivalent(first, second, ignored)) return true;
  const fs::path absolute = fs::absolute(first, ignored);
  return !absolute.empty() && absolute == fs::absolute(second, ignored);
}

std::string find_daemon_socket(const std::string& repository) {
  // The first line is the socket and the second is the repository. The file is not trusted.
  const std::string path = repository + "/vxenstored/socket";
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  std::array<char, std::size_t{2} * PATH_MAX> text;
  const ssize_t size = ::read(file.get(), text.data(), text.size());
  if (size < 0) return {};
  const auto lines = split_lines({text.data(), static_cast<std::size_t>(size)});
  return lines.size() >= 2 && is_same_directory(std::string(lines[1]), repository)
             ? std::string(lines[0])
             : "";
}

Result<bool> sync_history(const std::string& repository, const std::string& socket,
                          client::Status status) {
  const auto deadline =
      Clock::now() + (awaits_first_commit(repository, status) ? kCreationTimeout : kSyncTimeout);
  const Seq target_seq = status.durable_seq.value_or(0);
  for (;;) {
    if (!is_same_directory(status.history_repository.value_or(""), repository)) return false;
    const Seq history_seq = status.history_seq.value_or(0);
    if (history_seq >= target_seq && !awaits_first_commit(repository, status)) return true;
    const auto state = status.history_state.value_or(client::HistoryState::kUnknown);
    if (state != client::HistoryState::kOk) {
      return with_hint(
          io_error(fmt::format("the history is {} at #{}, but the store is at #{}", to_text(state),
                               history_seq, target_seq)),
          fmt::format("run 'vxs status' for the cause, or use '-R {}' for the present tree",
                      shell_word(socket)));
    }
    if (Clock::now() >= deadline) {
      return io_error(fmt::format("the history is still at #{}, but the store is at #{}",
                                  history_seq, target_seq));
    }
    std::this_thread::sleep_for(kQueryInterval);
    status = VXS_TRY(client::query_daemon_status(socket, kSyncTimeout));
  }
}

HistoryWatcher::HistoryWatcher(std::string repository)
    : repository_(std::move(repository)), inotify_fd_(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)) {
  (void)watch_directories();
}

bool HistoryWatcher::watch_directories() {
  const auto watch = [this](const char* directory) {
    return ::inotify_add_watch(inotify_fd_.get(), (repository_ + directory).c_str(),
                               IN_MOVED_TO | IN_DELETE) >= 0;
  };
  // Records that need no commit only update the last-seq file in this directory. A clone does not
  // have the directory.
  (void)watch("/vxenstored");
  return watch("/refs/heads");
}

void HistoryWatcher::wait() {
  // Add the watches again, because a directory may have been replaced.
  const bool is_watched = watch_directories();
  // One query is enough: the request to publish stays pending until the daemon has a new change.
  const std::string socket = Clock::now() < next_query_time_ ? "" : find_daemon_socket(repository_);
  if (!socket.empty() && !client::query_daemon_status(socket, kSyncTimeout))
    next_query_time_ = Clock::now() + kRetryDelay;
  pollfd poll_fd{inotify_fd_.get(), POLLIN, 0};
  (void)::poll(&poll_fd, 1, is_watched ? kInotifyTimeoutMs : kPollIntervalMs);
  std::array<char, 4096> events;
  while (::read(inotify_fd_.get(), events.data(), events.size()) > 0) {
  }
}

}  // namespace vxs::tools
