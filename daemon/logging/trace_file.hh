// The trace file, which is controlled by -T, --trace-control, CONTROL log, CONTROL logfile and
// SIGHUP (conformance I1, I10, H2).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/logging/trace_format.hh"
#include "protocol/error.hh"
#include "protocol/wire.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::logging {

/// Limits on the scope and size of a trace.
struct TraceLimits {
  /// If set, only this domain's messages are traced.
  std::optional<DomId> domid{};
  /// Size at which the file is rotated: it is renamed to FILE.old, replacing any previous one, and
  /// a new file is started. 0 disables rotation. The default is 64 MiB for a packet capture and no
  /// rotation for a text trace.
  std::optional<std::uint32_t> max_size_mib{};
};

/// A received or sent message.
struct TraceMessage {
  TraceDirection direction;
  const void* connection;  ///< opaque identifier, never dereferenced
  DomId domid;
  const protocol::Header& header;
  std::string_view payload;
  std::int64_t time_us;  ///< since the Unix epoch
};

/// Writes the trace. If the file name ends in ".pcapng", the file is a packet capture for
/// Wireshark, with one packet per message and no other events. Otherwise it is a text file in C
/// xenstored's format.
///
/// Opens `path` for appending, and creates it with mode 0600 if necessary. First renames it to
/// `path`.old if it has reached `size_limit` bytes (unless that is 0) or ends with a partial pcapng
/// block. Never waits for the reader of a FIFO. `flags` are added to those of open().
[[nodiscard]] Result<Descriptor> open_trace_file(const std::string& path, std::uint64_t size_limit,
                                                 int flags = 0);

/// Main thread only. While tracing is off, each call site costs a single byte test. Failed writes
/// are counted and otherwise ignored, so tracing never stops the daemon. Because guests control the
/// volume of the trace, a write that would use up the free space reserved by KeepFree is
/// dropped and counted as failed.
class TraceFile {
 public:
  /// Calls open_trace_file() in a process that has access to the file.
  using Opener =
      std::function<Result<Descriptor>(const std::string& path, std::uint64_t size_limit)>;

  /// Relative file names are resolved against `log_dir` (I12). Does not open a file.
  TraceFile(std::string log_dir, Opener open);
  ~TraceFile();
  TraceFile(const TraceFile&) = delete;
  TraceFile& operator=(const TraceFile&) = delete;

  /// Returns true if this kind of line is being traced. Check it before gathering the data for a
  /// line.
  [[nodiscard]] bool wants(TraceSwitch which) const noexcept {
    return (active_ & static_cast<std::uint8_t>(which)) != 0;
  }
  /// Returns a bit mask of the switches for which wants() is true.
  [[nodiscard]] std::uint8_t active_switches() const noexcept { return active_; }

  /// Each of these functions writes one line if the corresponding switch is active. `describe`
  /// returns the connection's name in ASCII; a packet capture calls it once per connection.
  void io(const TraceMessage& message, const std::function<std::string()>& describe);
  void created(std::string_view kind, const void* object);
  void destroyed(std::string_view kind, const void* object);
  void text(TraceSwitch which, std::string_view text);

  /// Closes the current file, opens `name` for appending with mode 0600, and writes a "***" line
  /// (-T, CONTROL logfile). If the file cannot be opened, tracing is turned off but the name is
  /// retained for control("on"). Returns kInval if the name is empty or contains a NUL, or else any
  /// error from open().
  [[nodiscard]] Result<void, protocol::ErrorCode> set_file(std::string_view name,
                                                           TraceLimits limits = {});

  /// Executes the argument of CONTROL log: "on" reopens the file, "off" closes it, and "+SWITCH" or
  /// "-SWITCH" sets a switch. Returns kInval for any other argument, and for "on" if no file name
  /// has been set.
  [[nodiscard]] Result<void, protocol::ErrorCode> control(std::string_view argument);

  /// Returns the reply to CONTROL log without an argument: "Log switch settings:\n", followed by
  /// one line such as "obj: on\n" per switch.
  [[nodiscard]] std::string settings_text() const;

  /// Reopens the file, if one is open, for log rotation (SIGHUP). On failure, turns tracing off and
  /// returns the error.
  [[nodiscard]] Result<void, protocol::ErrorCode> reopen();

  /// Appends arbitrary text, for CONTROL memreport without a file name (H2). Returns kInval unless
  /// a text trace is open.
  [[nodiscard]] Result<void, protocol::ErrorCode> append(std::string_view text);

  [[nodiscard]] const Opener& opener() const noexcept { return open_; }
  [[nodiscard]] bool is_open() const noexcept { return fd_ >= 0; }
  /// The absolute path of the file, or an empty string if no name has been set.
  [[nodiscard]] const std::string& file() const noexcept { return file_; }
  [[nodiscard]] const TraceLimits& limits() const noexcept { return limits_; }
  /// Number of lines and packets dropped since start-up, for `vxs status`.
  [[nodiscard]] std::uint64_t lost_lines() const noexcept { return lost_lines_; }

 private:
  [[nodiscard]] Result<void, protocol::ErrorCode> open();
  /// Size in bytes at which the file is rotated, or 0 if there is no limit.
  [[nodiscard]] std::uint64_t size_limit() const noexcept;
  void write_packet(const TraceMessage& message, const std::function<std::string()>& describe);
  /// Returns false if the data was dropped.
  bool write(std::string_view line);
  /// Truncates the last `bytes` bytes, which are a partially written line or packet.
  void undo_partial_write(std::size_t bytes) noexcept;
  [[nodiscard]] bool reserve_space(std::size_t bytes) noexcept;
  void close() noexcept;
  void update_active() noexcept;

  std::string log_dir_;
  Opener open_;
  std::string file_;
  TraceLimits limits_;
  bool is_pcapng_ = false;  ///< true if the file name ends in ".pcapng"
  struct Interface {
    std::uint32_t number;
    std::string name;
  };
  /// Connections for which an interface block has been written since the file was opened.
  std::map<const void*, Interface> interfaces_;
  std::uint32_t next_interface_ = 0;
  int fd_ = -1;
  std::uint8_t switches_ = kDefaultTraceSwitches;
  std::uint8_t active_ = 0;  ///< the switches in effect; 0 unless a file is open
  std::uint64_t lost_lines_ = 0;
  std::uint64_t bytes_until_space_check_ = 0;
  std::uint64_t bytes_until_rotation_ = 0;
};

}  // namespace vxs::logging
