#include "daemon/host/logging/log.hh"

#include <signal.h>
#include <spdlog/async.h>
#include <spdlog/details/log_msg_buffer.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <ctime>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "store/base/descriptor.hh"

namespace vxs::logging {
namespace {

constexpr std::size_t kQueuedLines = 1024;  // 400 bytes each, preallocated at start-up
constexpr const char* kIdent = "xenstored";

/// Only the main thread handles signals.
void block_signals() {
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, nullptr);
}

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
  spdlog::init_thread_pool(kQueuedLines, 1, block_signals);
  auto logger =
      std::make_shared<spdlog::async_logger>("vxenstored", make_sink(target), spdlog::thread_pool(),
                                             spdlog::async_overflow_policy::overrun_oldest);
  logger->flush_on(spdlog::level::info);
  spdlog::set_default_logger(std::move(logger));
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
