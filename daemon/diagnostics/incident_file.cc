#include "daemon/diagnostics/incident_file.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>
#include <utility>

#include "daemon/config/runtime_directory.hh"
#include "daemon/logging/spdlog.hh"
#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"

namespace vxs::daemon {
namespace {

constexpr std::array kSavedIncidents{&EventLosses::missed, &EventLosses::missed_by_guests,
                                     &EventLosses::floods};
/// Limits a loaded watcher description, which must fit into the reply to CONTROL vxs-status. Any
/// result of Connection::describe() is shorter.
constexpr std::size_t kMaxWatcherBytes = 200;

/// One line per incident: COUNT TIME_US DOMID WATCHER.
std::string encode_incidents(const EventLosses& losses) {
  std::string text;
  for (const auto member : kSavedIncidents) {
    const EventLosses::Incident& incident = losses.*member;
    text += fmt::format("{} {} {} {}\n", incident.count, incident.time_us, incident.domid,
                        incident.watcher);
  }
  return text;
}

std::optional<EventLosses> decode_incidents(const std::string& text) {
  const auto is_control = [](unsigned char c) { return c < ' '; };
  EventLosses losses;
  std::string_view rest = text;
  for (const auto member : kSavedIncidents) {
    EventLosses::Incident& incident = losses.*member;
    incident.count = parse_integer<std::uint64_t>(consume_until(rest, ' ')).value_or(0);
    incident.time_us = parse_integer<std::int64_t>(consume_until(rest, ' ')).value_or(0);
    incident.domid = parse_integer<DomId>(consume_until(rest, ' ')).value_or(0);
    incident.watcher = consume_until(rest, '\n');
    if (incident.watcher.size() > kMaxWatcherBytes ||
        std::ranges::any_of(incident.watcher, is_control)) {
      return std::nullopt;
    }
  }
  // This rejects truncation, trailing data and numbers that are malformed or out of range.
  if (encode_incidents(losses) != text) return std::nullopt;
  return losses;
}

}  // namespace

IncidentFile::IncidentFile(const std::string& socket)
    : path_(config::report_file(socket, ".incidents")), saved_(encode_incidents({})) {}

EventLosses IncidentFile::load() {
  EventLosses losses = decode_incidents(read_text(path_).value_or("")).value_or(EventLosses());
  saved_ = encode_incidents(losses);
  return losses;
}

void IncidentFile::save(const EventLosses& losses) {
  std::string text = encode_incidents(losses);
  if (text == saved_) return;
  const auto written = replace_file(path_, text);
  if (written) {
    saved_ = std::move(text);
  } else if (!failing_) {
    spdlog::warn("cannot write {}: {}; 'vxs status' may omit lost watch events after a restart",
                 path_, std::strerror(written.error()));
  }
  failing_ = !written;
}

void IncidentFile::save_if_due(const EventLosses& losses, std::int64_t now_us) {
  is_save_pending_ = now_us < next_write_us_ && encode_incidents(losses) != saved_;
  if (now_us < next_write_us_) return;
  next_write_us_ = now_us + kWriteIntervalUs;
  save(losses);
}

}  // namespace vxs::daemon
