#include "daemon/server/common/log_observer.hh"

#include <fmt/format.h>

#include "daemon/logging/spdlog.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

using logging::TraceDirection;
using logging::TraceSwitch;

namespace {

/// Formats a change with the same verbs as the history's commit subjects.
std::string format_change(const store::Change& change) {
  switch (change.kind) {
    case store::ChangeKind::kCreate:
      return fmt::format("create {} {} bytes", change.path, change.value.size());
    case store::ChangeKind::kWrite:
      return fmt::format("write {} {} bytes", change.path, change.value.size());
    case store::ChangeKind::kRemove:
      return fmt::format("rm {}", change.path);
    case store::ChangeKind::kSetPerms:
      break;
  }
  return fmt::format("perms {}", change.path);
}

}  // namespace

void LogObserver::trace_changed() noexcept { enabled_switches_ = trace_.active_switches(); }

void LogObserver::request_in(const Peer& client, const protocol::Header& header,
                             std::string_view payload) {
  message_out(TraceDirection::kIn, client, header, payload);
}
void LogObserver::message_out(TraceDirection direction, const Peer& client,
                              const protocol::Header& header, std::string_view payload) {
  trace_.io({.direction = direction,
             .connection = &client,
             .domid = client.caller.domid,
             .header = header,
             .payload = payload,
             .time_us = clock_.wall_us()},
            [&client] { return client.describe(); });
}
void LogObserver::object_event(bool created, std::string_view kind, const void* address) {
  if (created) {
    trace_.created(kind, address);
  } else {
    trace_.destroyed(kind, address);
  }
}
void LogObserver::usage_changed(DomId domid, std::string_view resource, std::uint64_t current,
                                std::int64_t delta) {
  trace_.text(TraceSwitch::kAcc,
              fmt::format("domain {} {} {} ({:+})", domid, resource, current, delta));
}
void LogObserver::rate_limited(DomId domid, std::string_view message) {
  trace_.text(TraceSwitch::kWrl, fmt::format("domain {} {}", domid, message));
}
void LogObserver::node_changed(Seq seq, const store::Change& change) {
  trace_.text(TraceSwitch::kTdb, fmt::format("{} {}", seq, format_change(change)));
}
void LogObserver::poison_request(const Peer& client, std::uint64_t ordinal,
                                 const protocol::Header& header, std::string_view payload) {
  if (on_poison_) on_poison_(client, ordinal, header, payload);
}
void LogObserver::warn(std::string_view message) { spdlog::warn("{}", message); }
void LogObserver::info(std::string_view message) { spdlog::info("{}", message); }
void LogObserver::error(std::string_view message) { spdlog::error("{}", message); }

}  // namespace vxs::daemon
