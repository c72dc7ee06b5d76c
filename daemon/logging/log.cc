#include "daemon/logging/log.hh"

#include <spdlog/details/log_msg_buffer.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <condition_variable>
#include <cstdlib>
#include <ctime>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/signals.hh"
#include "store/base/descriptor.hh"

namespace vxs::logging {
namespace {

constexpr std::size_t kQueuedLines = 1024;
constexpr const char* kIdent = "xenstored";

/// Returns true if systemd has connected standard error to the journal (see systemd.exec(5)).
bool is_stderr_the_journal() {
  const char* const stream = std::getenv("JOURNAL_STREAM");
  struct stat status {};
  return stream != nullptr && ::fstat(STDERR_FILENO, &status) == 0 &&
         stream == std::to_string(status.st_dev) + ':' + std::to_string(status.st_ino);
}

int syslog_priority(const spdlog::details::log_msg& message) {
  constexpr std::array<int, spdlog::level::n_levels> kPriorities{
      LOG_DEBUG, LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERR, LOG_CRIT, LOG_INFO};
  return kPriorities.at(static_cast<std::size_t>(message.level));
}

/// Formats a message's syslog priority, which journald reads from a prefix such as "<6>".
class PriorityFlag : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm& /*time*/,
              spdlog::memory_buf_t& output) override {
    output.push_back(static_cast<char>('0' + syslog_priority(message)));
  }
  [[nodiscard]] std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<PriorityFlag>();
  }
};

using BaseSink = spdlog::sinks::base_sink<std::mutex>;

/// Addresses each message to /dev/log, because syslog() calls connect(), which a confined process
/// cannot do.
class SyslogSink final : public BaseSink {
  void sink_it_(const spdlog::details::log_msg& message) override {
    const std::tm time = spdlog::details::os::localtime(spdlog::log_clock::to_time_t(message.time));
    std::array<char, 32> stamp{};
    (void)std::strftime(stamp.data(), stamp.size(), "%b %e %T", &time);
    const int priority = LOG_DAEMON | syslog_priority(message);
    const std::string text(message.payload.data(), message.payload.size());
    const std::string line =
        fmt::format("<{}>{} {}[{}]: {}", priority, stamp.data(), kIdent, ::getpid(), text);
    const sockaddr_un address{AF_UNIX, "/dev/log"};
    while (::sendto(socket_.get(), line.data(), line.size(), MSG_NOSIGNAL,
                    reinterpret_cast<const sockaddr*>(&address), sizeof address) < 0) {
      if (errno == EINTR) continue;
      if (errno != EPROTOTYPE) return;
      ::openlog(kIdent, LOG_PID, LOG_DAEMON);  // /dev/log is a stream socket
      return ::syslog(priority, "%s", text.c_str());
    }
  }
  void flush_() override {}

  Descriptor socket_{::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
};

/// Collects the messages between hold() and release().
class HoldingSink final : public BaseSink {
 public:
  explicit HoldingSink(Target target) : target_(target) {}
  [[nodiscard]] Target target() const noexcept { return target_; }
  [[nodiscard]] const auto& messages() const noexcept { return messages_; }

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    messages_.emplace_back(message);
  }
  void flush_() override {}

  Target target_;
  std::vector<spdlog::details::log_msg_buffer> messages_;
};

/// Passes messages to another sink on a background thread, and drops the oldest if that sink is
/// blocked. spdlog's own thread pool wakes up periodically and preallocates its queue.
class BackgroundSink final : public BaseSink {
 public:
  explicit BackgroundSink(spdlog::sink_ptr target) : target_(std::move(target)) {
    // The thread must start with all signals blocked. Otherwise, it would take the default action
    // for a signal that the main thread has blocked in order to read it from a signalfd.
    const process::ScopedSignalBlock blocked;
    thread_ = std::thread([this] { run(); });
  }
  /// Waits until the queued messages have been written.
  ~BackgroundSink() override {
    {
      const std::lock_guard lock(mutex_);
      is_stopping_ = true;
    }
    changed_.notify_one();
    thread_.join();
  }

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    if (queue_.size() == kQueuedLines) queue_.pop_front();
    queue_.emplace_back(message);
    changed_.notify_one();
  }
  void flush_() override {}

  void run() {
    for (;;) {
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [this] { return is_stopping_ || !queue_.empty(); });
      if (queue_.empty()) return;
      try {
        const spdlog::details::log_msg_buffer message = std::move(queue_.front());
        queue_.pop_front();
        lock.unlock();
        target_->log(message);
      } catch (const std::exception&) {  // A message that cannot be written is dropped.
      }
    }
  }

  spdlog::sink_ptr target_;
  std::deque<spdlog::details::log_msg_buffer> queue_;
  std::condition_variable changed_;
  bool is_stopping_ = false;
  std::thread thread_;
};

spdlog::sink_ptr make_sink(Target target) {
  if (target == Target::kSyslog) return std::make_shared<SyslogSink>();
  auto sink = std::make_shared<spdlog::sinks::stderr_sink_mt>();
  auto formatter = std::make_unique<spdlog::pattern_formatter>();
  // The journal adds its own timestamp.
  formatter->add_flag<PriorityFlag>('*').set_pattern(
      is_stderr_the_journal() ? "<%*>%v" : "%Y-%m-%dT%H:%M:%S.%e%z %l: %v");
  sink->set_formatter(std::move(formatter));
  return sink;
}

}  // namespace

void start(Target target) {
  spdlog::set_default_logger(std::make_shared<spdlog::logger>(
      "vxenstored", std::make_shared<BackgroundSink>(make_sink(target))));
}

void hold(Target target) {
  spdlog::set_default_logger(
      std::make_shared<spdlog::logger>("vxenstored", std::make_shared<HoldingSink>(target)));
}

void release() {
  const auto logger = spdlog::default_logger();
  if (!logger || logger->sinks().empty()) return;
  const auto held = std::dynamic_pointer_cast<HoldingSink>(logger->sinks().front());
  if (!held) return;
  start(held->target());
  spdlog::set_level(logger->level());
  for (const auto& message : held->messages()) {
    spdlog::default_logger()->log(message.time, message.source, message.level, message.payload);
  }
}

void stop() {
  release();
  spdlog::shutdown();
}

}  // namespace vxs::logging
