// The production Observer, which writes to spdlog and the trace file.
#pragma once

#include <functional>
#include <utility>

#include "daemon/logging/trace_file.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"

namespace vxs::daemon {

/// Main thread only. `trace` and `clock` must outlive this object.
class LogObserver final : public Observer {
 public:
  LogObserver(logging::TraceFile& trace, Clock& clock) : trace_(trace), clock_(clock) {}

  using PoisonHandler =
      std::function<void(const Peer& client, std::uint64_t ordinal, const protocol::Header& header,
                         std::string_view payload)>;
  /// Sets the callback that saves a poison request, one that crashed the daemon twice in a row.
  void on_poison(PoisonHandler handler) { on_poison_ = std::move(handler); }

  /// Call this after changing the trace switches, so that wants() reflects the new setting.
  void trace_changed() noexcept;

  void request_in(const Peer& client, const protocol::Header& header,
                  std::string_view payload) override;
  void message_out(logging::TraceDirection direction, const Peer& client,
                   const protocol::Header& header, std::string_view payload) override;
  void object_event(bool created, std::string_view kind, const void* address) override;
  void usage_changed(DomId domid, std::string_view resource, std::uint64_t current,
                     std::int64_t delta) override;
  void rate_limited(DomId domid, std::string_view message) override;
  void node_changed(Seq seq, const store::Change& change) override;
  void poison_request(const Peer& client, std::uint64_t ordinal, const protocol::Header& header,
                      std::string_view payload) override;
  void warn(std::string_view message) override;
  void info(std::string_view message) override;
  void error(std::string_view message) override;

 private:
  logging::TraceFile& trace_;
  Clock& clock_;
  PoisonHandler on_poison_;
};

}  // namespace vxs::daemon
