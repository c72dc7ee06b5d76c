// Receives the server's output other than replies and records: trace lines and log lines. Every
// call is cheap while tracing and logging are off.
#pragma once

#include <cstdint>
#include <string_view>

#include "daemon/host/logging/trace_format.hh"
#include "daemon/server/connection.hh"
#include "protocol/wire.hh"
#include "store/change.hh"
#include "store/env.hh"

namespace vxs::daemon {

class Observer {
 public:
  virtual ~Observer() = default;

  // --- trace lines (I10) -------------------------------------------------------
  /// Does anybody read lines of this kind? Ask before anything else is done for one.
  [[nodiscard]] bool wants(logging::TraceSwitch which) const noexcept {
    return (wanted_ & static_cast<std::uint8_t>(which)) != 0;
  }

  /// io: a request is begun.
  virtual void request_in(const Connection& connection, const protocol::Header& header,
                          std::string_view payload) = 0;
  /// io: a reply or an event left, or a part of it did, or none can any more.
  virtual void message_out(logging::TraceDirection how, const Connection& connection,
                           const protocol::Header& header, std::string_view payload) = 0;
  /// obj: "connection", "watch", "transaction": made or gone.
  virtual void object(bool created, std::string_view kind, const void* address) = 0;
  /// acc: a domain uses `now` of a resource, `difference` more than before.
  virtual void usage(DomId /*domid*/, std::string_view /*resource*/, std::uint64_t /*now*/,
                     std::int64_t /*difference*/) {}
  /// wrl: a guest has to wait for others, goes on, or pays for what it did to them.
  virtual void limited(DomId /*domid*/, std::string_view /*how*/) {}
  /// tdb: a commit changes a node.
  virtual void changed(Seq /*seq*/, const store::Change& /*change*/) {}

  // --- the log -----------------------------------------------------------------

  /// A request that killed two processes in a row is not carried out: `connection.ordinal` is its.
  virtual void poison(const Connection& /*connection*/, const protocol::Header& /*header*/,
                      std::string_view /*payload*/) {}

  /// The journal lost records that the state in memory has. No client was told of them. The process
  /// has to end, so that the next one goes on from the safe state. Returns in tests only.
  virtual void records_lost(const store::IoError& /*cause*/) {}

  /// A sentence for the operator's log; guest bytes in it are escaped already.
  virtual void warn(std::string_view sentence) = 0;
  virtual void info(std::string_view sentence) = 0;
  virtual void error(std::string_view sentence) = 0;

 protected:
  std::uint8_t wanted_ = 0;  ///< bits of TraceSwitch
};

/// Listens to nothing.
class SilentObserver final : public Observer {
 public:
  void request_in(const Connection&, const protocol::Header&, std::string_view) override {}
  void message_out(logging::TraceDirection, const Connection&, const protocol::Header&,
                   std::string_view) override {}
  void object(bool, std::string_view, const void*) override {}
  void warn(std::string_view) override {}
  void info(std::string_view) override {}
  void error(std::string_view) override {}
};

}  // namespace vxs::daemon
