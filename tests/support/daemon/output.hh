// Helpers for using an Outbox without a transport. The output is stored in a private session area.
#pragma once

#include <memory>

#include "daemon/server/connection/connection.hh"
#include "daemon/session/session_area.hh"

namespace vxs::test {

// Returns the output stream of a new session. It stays valid until the program exits.
inline daemon::SessionStream& new_output() {
  static const auto area = daemon::SessionArea::create({.slots = 4096}).value();
  return area->open_slot({}).value()->output();
}

class AttachedOutbox final : public daemon::Outbox {
 public:
  AttachedOutbox() { attach(new_output(), 0, 0); }
  // Returns false if the event was merged or could not be stored.
  bool append_event(std::string_view path, std::string_view token, const EventOptions& options) {
    return merge_event(path, token, options) == MergeResult::kNo &&
           Outbox::append_event(path, token, options);
  }
  // Appends an event that depends on record `required`, given that all records up to `durable` are
  // durable.
  bool append_event(std::string_view path, std::string_view token, bool merge, Seq required,
                    Seq durable) {
    return append_event(path, token,
                        {.merge = merge, .required = required > durable ? required : 0});
  }
};

// Attaches an output stream to `connection` so that the test can read its messages.
inline daemon::Connection& with_output(daemon::Connection& connection) {
  connection.outbox.attach(new_output(), 0, 0);
  return connection;
}

}  // namespace vxs::test
