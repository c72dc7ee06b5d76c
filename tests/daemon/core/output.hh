// Outboxes where there is no transport: their bytes lie in a session area of the test's own.
#pragma once

#include <memory>

#include "daemon/server/connection.hh"
#include "daemon/session/session_area.hh"

namespace vxs::test {

// A new session's output. It lives as long as the program.
inline daemon::SessionStream& new_output() {
  static const auto area = daemon::SessionArea::create({.slots = 2048, .is_private = true}).value();
  return area->open_slot({}).value()->output();
}

class AttachedOutbox final : public daemon::Outbox {
 public:
  AttachedOutbox() { attach(new_output(), 0, 0); }
  // Returns false if the event was merged or could not be stored.
  bool append_event(std::string_view path, std::string_view token, const EventOptions& options) {
    return merge_event(path, token, options) == Merged::kNo &&
           Outbox::append_event(path, token, options);
  }
  // An event that depends on the record `required`, when those up to `safe` are safe.
  bool append_event(std::string_view path, std::string_view token, bool merge, Seq required,
                    Seq safe) {
    return append_event(path, token, {.merge = merge, .required = required > safe ? required : 0});
  }
};

// The connection, whose output may be looked at from now on.
inline daemon::Connection& with_output(daemon::Connection& connection) {
  connection.outbox.attach(new_output(), 0, 0);
  return connection;
}

}  // namespace vxs::test
