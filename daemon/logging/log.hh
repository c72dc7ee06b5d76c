// Sets up the log destination. Messages are logged with spdlog's functions (spdlog::info() etc.).
// Client-controlled bytes must be passed through protocol::escaped() first.
#pragma once

#include <cstdint>

namespace vxs::logging {

enum class Target : std::uint8_t {
  kStandardError,  ///< foreground mode: time, level and message, or journald's format
  kSyslog,         ///< daemon mode: syslog or journald, ident xenstored, facility daemon (I8)
};

/// Installs spdlog's default logger, which any thread may then use. A background thread writes the
/// messages, so that a stalled journald or terminal cannot block the daemon. Its queue holds 1,024
/// messages and drops the oldest when it is full. Call this once, after daemonising, because
/// threads do not survive fork().
void start(Target target);

/// Replaces start() in a process that must not have a second thread yet. Messages are kept in
/// memory until release() or stop().
void hold(Target target);
/// Calls start() and logs the held messages. Does nothing unless the log is held.
void release();

/// Flushes the queue and stops the background thread. Call this before exiting.
void stop();

}  // namespace vxs::logging
