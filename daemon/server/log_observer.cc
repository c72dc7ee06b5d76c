#include "daemon/server/log_observer.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include "protocol/wire.hh"

namespace vxs::daemon {

using logging::TraceDirection;
using logging::TraceSwitch;

namespace {

/// Formats a change with the same verbs as the history's commit subjects.
std::string change_text(const store::Change& change) {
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

void LogObserver::trace_changed() noexcept { wanted_ = trace_.wanted(); }

void LogObserver::request_in(const Connection& connection, const protocol::Header& header,
                             std::string_view payload) {
  message_out(TraceDirection::kIn, connection, header, payload);
}
void LogObserver::message_out(TraceDirection how, const Connection& connection,
                              const protocol::Header& header, std::string_view payload) {
  trace_.io({.direction = how,
             .connection = &connection,
             .domid = connection.caller().domid,
             .header = header,
             .payload = payload,
             .time_us = clock_.wall_us()},
            [&connection] { return connection.describe(); });
}
void LogObserver::object(bool created, std::string_view kind, const void* address) {
  if (created) {
    trace_.created(kind, address);
  } else {
    trace_.destroyed(kind, address);
  }
}
void LogObserver::usage(DomId domid, std::string_view resource, std::uint64_t now,
                        std::int64_t difference) {
  trace_.text(TraceSwitch::kAcc,
              fmt::format("domain {} {} {} ({:+})", domid, resource, now, difference));
}
void LogObserver::limited(DomId domid, std::string_view how) {
  trace_.text(TraceSwitch::kWrl, fmt::format("domain {} {}", domid, how));
}
void LogObserver::changed(Seq seq, const store::Change& change) {
  trace_.text(TraceSwitch::kTdb, fmt::format("{} {}", seq, change_text(change)));
}
void LogObserver::poison(const Connection& connection, const protocol::Header& header,
                         std::string_view payload) {
  if (on_poison_) on_poison_(connection, header, payload);
}
void LogObserver::warn(std::string_view sentence) { spdlog::warn("{}", sentence); }
void LogObserver::info(std::string_view sentence) { spdlog::info("{}", sentence); }
void LogObserver::error(std::string_view sentence) { spdlog::error("{}", sentence); }

}  // namespace vxs::daemon
