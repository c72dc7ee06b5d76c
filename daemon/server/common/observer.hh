// The interface through which the server emits trace lines and log messages. All calls are made on
// the main thread, and are cheap while tracing and logging are off.
#pragma once

#include <cstdint>
#include <string_view>

#include "daemon/logging/trace_format.hh"
#include "daemon/server/common/peer.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"
#include "store/tree/change.hh"

namespace vxs::daemon {

class Observer {
 public:
  virtual ~Observer() = default;

  // --- trace lines (I10) -------------------------------------------------------
  /// Returns whether the trace switch is on. Check this before formatting a trace line. The
  /// comments below start with the switch that each method belongs to.
  [[nodiscard]] bool wants(logging::TraceSwitch which) const noexcept {
    return (enabled_switches_ & static_cast<std::uint8_t>(which)) != 0;
  }

  /// io: a request was received.
  virtual void request_in(const Peer& client, const protocol::Header& header,
                          std::string_view payload) = 0;
  /// io: a reply was queued. Unlike the other calls, these are in the order of execution.
  virtual void reply_queued(const Peer& /*client*/, bool /*ok*/, std::string_view /*payload*/) {}
  /// io: a reply or watch event was sent in full or in part, or can no longer be sent.
  virtual void message_out(logging::TraceDirection direction, const Peer& client,
                           const protocol::Header& header, std::string_view payload) = 0;
  /// obj: an object was created or destroyed. `kind` is "connection", "watch" or "transaction".
  /// The address of a connection is that of its Peer.
  virtual void object_event(bool created, std::string_view kind, const void* address) = 0;
  /// acc: a domain's usage of `resource` changed by `delta` and is now `current`.
  virtual void usage_changed(DomId /*domid*/, std::string_view /*resource*/,
                             std::uint64_t /*current*/, std::int64_t /*delta*/) {}
  /// wrl: a guest was throttled, resumed, or charged for its effect on other clients.
  virtual void rate_limited(DomId /*domid*/, std::string_view /*message*/) {}
  /// tdb: a commit changed a node.
  virtual void node_changed(Seq /*seq*/, const store::Change& /*change*/) {}

  // --- log messages ------------------------------------------------------------

  /// A request that crashed the daemon twice in a row is being rejected. `ordinal` is its request
  /// number on the connection.
  virtual void poison_request(const Peer& /*client*/, std::uint64_t /*ordinal*/,
                              const protocol::Header& /*header*/, std::string_view /*payload*/) {}

  /// These methods write to the daemon's log. The caller must escape any guest-controlled bytes.
  virtual void warn(std::string_view message) = 0;
  virtual void info(std::string_view message) = 0;
  virtual void error(std::string_view message) = 0;

 protected:
  std::uint8_t enabled_switches_ = 0;  ///< bitmask of the enabled TraceSwitch values
};

/// An Observer that discards everything.
class NullObserver final : public Observer {
 public:
  void request_in(const Peer&, const protocol::Header&, std::string_view) override {}
  void message_out(logging::TraceDirection, const Peer&, const protocol::Header&,
                   std::string_view) override {}
  void object_event(bool, std::string_view, const void*) override {}
  void warn(std::string_view) override {}
  void info(std::string_view) override {}
  void error(std::string_view) override {}
};

}  // namespace vxs::daemon
