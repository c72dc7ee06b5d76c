// One-line wrappers for common requests. Most return their result as a string that is easy to
// compare.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>

#include "tests/support/frame_client.hh"

namespace vxs::support {

// Returns "" on success, or the error name.
inline std::string write(FrameClient& client, std::string_view path, std::string_view value,
                         std::uint32_t tx = 0) {
  return client.call(kWrite, zstrings({path}) + std::string(value), tx).error();
}

// Like write(), but throws std::runtime_error on failure.
inline void write_or_throw(FrameClient& client, const std::string& path, std::string_view value) {
  const std::string error = write(client, path, value);
  if (!error.empty()) throw std::runtime_error("WRITE " + path + ": " + error);
}

// Returns the value, or the error name.
inline std::string read(FrameClient& client, std::string_view path, std::uint32_t tx = 0) {
  const Frame reply = client.call(kRead, zstrings({path}), tx);
  return reply.is_error() ? reply.error() : reply.payload;
}

// Creates /local/domain/<domid> and makes the guest its owner. Returns "" on success, or the error
// name.
inline std::string create_domain_path(FrameClient& toolstack, std::uint32_t domid) {
  const std::string number = std::to_string(domid);
  const std::string domain_path = "/local/domain/" + number;
  const std::string mkdir_error = toolstack.call(kMkdir, zstrings({domain_path})).error();
  return mkdir_error.empty()
             ? toolstack.call(kSetPerms, zstrings({domain_path, "n" + number})).error()
             : mkdir_error;
}

// Makes the daemon publish its history now. Otherwise, a test that reads the repository with plain
// git may have to wait ten seconds.
inline void request_history_publish(FrameClient& client) {
  (void)client.call(kControl, zstrings({"vxs-status"}));
}

// Starts a transaction and returns its ID.
inline std::uint32_t begin(FrameClient& client) {
  return static_cast<std::uint32_t>(
      std::stoul(client.call(kTransactionStart, zstrings({""})).payload));
}

// Ends a transaction: "T" commits and "F" aborts. Returns "" on success, or the error name.
inline std::string end(FrameClient& client, std::uint32_t tx, std::string_view commit_flag = "T") {
  return client.call(kTransactionEnd, zstrings({commit_flag}), tx).error();
}

}  // namespace vxs::support
