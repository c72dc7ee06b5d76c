#include "daemon/host/logging/log.hh"

#include <signal.h>
#include <spdlog/async.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/sinks/syslog_sink.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <memory>
#include <string>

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

/// Formats a message's syslog priority, which journald reads from a prefix such as "<6>".
class PriorityFlag : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm& /*time*/,
              spdlog::memory_buf_t& output) override {
    constexpr std::array<int, spdlog::level::n_levels> kPriorities{
        LOG_DEBUG, LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERR, LOG_CRIT, LOG_INFO};
    const int priority = kPriorities.at(static_cast<std::size_t>(message.level));
    output.push_back(static_cast<char>('0' + priority));
  }
  [[nodiscard]] std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<PriorityFlag>();
  }
};

spdlog::sink_ptr make_sink(Target target) {
  if (target == Target::kSyslog) {
    auto sink = std::make_shared<spdlog::sinks::syslog_sink_mt>(kIdent, LOG_PID, LOG_DAEMON, true);
    sink->set_pattern("%v");
    return sink;
  }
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

void stop() { spdlog::shutdown(); }

}  // namespace vxs::logging
