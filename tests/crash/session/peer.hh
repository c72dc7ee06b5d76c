// The client end of a connection in the kill test. It outlives the servers and verifies that no
// byte is lost, duplicated or reordered.
#pragma once

#include <cstdint>
#include <random>
#include <string>

#include "store/base/descriptor.hh"
#include "tests/crash/session/echo.hh"

namespace vxs::daemon::test {

class Peer {
 public:
  Peer(Descriptor fd, std::uint64_t connection) : fd_(std::move(fd)), id_(connection) {}

  /// Writes and reads a random amount of data, generating new requests only if `send_requests` is
  /// set. Returns false on an error; see error().
  bool pump(std::mt19937_64& random, bool send_requests);
  [[nodiscard]] bool has_pending() const {
    return reply_count_ < request_count_ || !outgoing_.empty();
  }
  [[nodiscard]] std::uint64_t reply_count() const { return reply_count_; }
  [[nodiscard]] const std::string& error() const { return error_; }

 private:
  void write(std::mt19937_64& random, bool send_requests);
  bool read(std::mt19937_64& random);
  bool accept_frame(const Frame& frame);

  Descriptor fd_;
  std::uint64_t id_;
  std::string outgoing_;
  std::string incoming_;
  std::uint64_t request_count_ = 0;
  std::uint64_t reply_count_ = 0;
  std::uint64_t expected_event_ = 0;  ///< number of the expected event, or 0
  unsigned reads_to_skip_ = 0;        ///< number of pump() calls that will skip reading
  std::string error_;
};

}  // namespace vxs::daemon::test
