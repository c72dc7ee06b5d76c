// The stream between two workers, in Git's pkt-line format (gitprotocol-common(5)).
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs::replication::copy_worker {

/// Lines of the form "KEY VALUE". A key can repeat, and readers ignore unknown keys.
struct Fields {
  std::string text{};

  /// Adds one line for each line of `lines`.
  void add(std::string_view key, std::string_view lines);
  void add_number(std::string_view key, auto number) { add(key, std::to_string(number)); }
  /// Returns the values of `key`, each with a newline.
  [[nodiscard]] std::string lines(std::string_view key) const;
  [[nodiscard]] std::string word(std::string_view key) const;
  /// Returns 0 unless the value is a number. Limits it to ±2^59, so that sums cannot overflow.
  [[nodiscard]] std::int64_t number(std::string_view key) const;
  [[nodiscard]] std::uint64_t count(std::string_view key) const;
};

[[nodiscard]] std::string pkt_line(std::string_view payload);

/// Limits the size and the duration of everything that it receives. Error: kIo, with the code EPIPE
/// if the stream has ended.
class Channel {
 public:
  /// Does not own the socket.
  Channel(int fd, std::chrono::milliseconds timeout) : fd_(fd), timeout_(timeout) {}

  [[nodiscard]] int fd() const noexcept { return fd_; }
  [[nodiscard]] Result<void> write(std::string_view bytes) const;
  [[nodiscard]] Result<void> send(const Fields& message) const;
  /// Reads up to a flush packet. An "ERR" packet becomes an error.
  [[nodiscard]] Result<Fields> receive();
  /// The bytes that the last receive() has read.
  [[nodiscard]] const std::string& raw() const noexcept { return raw_; }
  /// Reads the reply to Git's command `fetch`. Fails with EFBIG if the pack exceeds `max_bytes`.
  [[nodiscard]] Result<void> receive_pack(EnvFile& file, std::uint64_t max_bytes);

 private:
  using Clock = std::chrono::steady_clock;

  Result<std::string> read(std::size_t size);
  /// Returns nullopt for a flush packet.
  Result<std::optional<std::string>> read_packet();

  int fd_;
  std::chrono::milliseconds timeout_;
  Clock::time_point deadline_;
  std::string raw_;
};

}  // namespace vxs::replication::copy_worker
