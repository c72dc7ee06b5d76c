// A daemon status for the tests that have no daemon.
#pragma once

#include "daemon/client/status.hh"

namespace vxs::test {

/// Gives each mandatory field that `status` lacks a healthy value.
inline client::Status healthy_except(client::Status status) {
  if (!status.supervisor) status.supervisor = client::SupervisorState::kRunning;
  if (!status.journal_state) status.journal_state = client::JournalState::kOk;
  if (!status.history_state) status.history_state = client::HistoryState::kOk;
  client::Status::for_each_field(status, [](const client::Field& field, auto& value) {
    if (!value && field.presence == client::Field::kAlways) value.emplace();
  });
  return status;
}

}  // namespace vxs::test
