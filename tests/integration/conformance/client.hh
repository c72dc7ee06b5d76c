// A Xenstore client with one method per message type. Replies are returned as strings, so that a
// test can check each request in a single line. Not thread-safe.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "tests/support/wire_client.hh"

namespace vxs::conformance {

using support::Event;
using support::Frame;
using support::zstrings;

/// The reply payload of a successful request that returns no data (B0.5).
inline const std::string kOk("OK\0", 3);

/// Returns the payload of a reply or, for an error, "!" followed by its name (e.g. "!ENOENT").
std::string payload_or_error(const Frame& frame);

/// Unless noted otherwise, methods return the reply as formatted by payload_or_error(). `tx` is a
/// transaction ID, or 0 for none. Transport and protocol failures throw WireError.
class Client : public support::WireClient {
 public:
  using support::WireClient::WireClient;

  /// Sends a request with a raw payload and waits for the reply.
  std::string request(std::uint32_t type, std::string_view payload, std::uint32_t tx = 0);
  /// Like the above, but builds the payload by terminating each string with a NUL.
  std::string request(std::uint32_t type, std::initializer_list<std::string_view> strings,
                      std::uint32_t tx = 0);

  std::string read(std::string_view path, std::uint32_t tx = 0);
  std::string write(std::string_view path, std::string_view value, std::uint32_t tx = 0);
  std::string mkdir(std::string_view path, std::uint32_t tx = 0);
  std::string rm(std::string_view path, std::uint32_t tx = 0);
  /// Returns the child names separated by spaces, or an error.
  std::string list(std::string_view path, std::uint32_t tx = 0);
  /// Returns the permission entries separated by spaces ("n0 r5"), or an error.
  std::string perms(std::string_view path, std::uint32_t tx = 0);
  /// `entries` has the format that perms() returns.
  std::string set_perms(std::string_view path, std::string_view entries, std::uint32_t tx = 0);

  /// Registers a watch and discards all queued events. Throws WireError if the initial event is
  /// missing.
  std::string watch(std::string_view path, std::string_view token);
  std::string watch(std::string_view path, std::string_view token, std::string_view depth);
  std::string unwatch(std::string_view path, std::string_view token);

  /// Starts a transaction and returns its ID. Throws WireError on failure.
  std::uint32_t start();
  std::string commit(std::uint32_t tx) { return request(support::kTransactionEnd, {"T"}, tx); }
  std::string abort(std::uint32_t tx) { return request(support::kTransactionEnd, {"F"}, tx); }

  /// Sends a CONTROL command with its arguments. Strips the trailing NUL from the reply.
  std::string control(std::initializer_list<std::string_view> args);

  /// Consumes all watch events queued so far and returns their paths in order of delivery.
  std::vector<std::string> take_event_paths();

 protected:
  Client() = default;

 private:
  std::string take_initial_event(std::string reply);
};

}  // namespace vxs::conformance
