#pragma once
// A non-blocking, buffered client connection over a Unix socket. Owns its file descriptor. Not
// thread-safe.

#include <cstddef>
#include <optional>
#include <string>

#include "tests/bench/wire.hh"

namespace vxs::bench {

class Connection {
 public:
  // Connects to `socket_path`. Throws BenchError on failure.
  explicit Connection(const std::string& socket_path);
  ~Connection();
  Connection(Connection&& other) noexcept;
  Connection& operator=(Connection&&) = delete;
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  [[nodiscard]] int descriptor() const { return fd_; }

  // Returns the output buffer. Append requests to it, then call flush().
  [[nodiscard]] std::string& output() { return output_; }
  [[nodiscard]] bool output_pending() const { return sent_ < output_.size(); }

  // Sends as much output as possible without blocking. Throws BenchError if the peer has
  // disconnected.
  void flush();

  // Reads the available input with a single recv(). Throws BenchError at end of file.
  void fill();

  // Removes and returns the next complete message in the input buffer, if there is one.
  [[nodiscard]] std::optional<Reply> next();

 private:
  int fd_ = -1;
  std::string output_;
  // Number of bytes of output_ that have been sent.
  std::size_t sent_ = 0;
  std::string input_;
  // Number of bytes of input_ that hold received data.
  std::size_t filled_ = 0;
  // Number of bytes of input_ that next() has already returned.
  std::size_t consumed_ = 0;
};

}  // namespace vxs::bench
