// Converts the logged requests of a transaction into the steps of its record.
#pragma once

#include <span>
#include <vector>

#include "store/state/record.hh"
#include "tools/vxs/ingest/log_event.hh"
#include "transactions/operation.hh"

namespace vxs::ingest {

/// REQUIRES: LogEvent::is_step() for an event of this kind.
[[nodiscard]] transactions::OperationKind operation_kind(LogEvent::Kind kind) noexcept;

/// Returns nullopt for a name that the protocol lacks. oxenstored's EQUOTA is ENOSPC.
[[nodiscard]] std::optional<protocol::ErrorCode> parse_error_name(std::string_view name) noexcept;

/// Returns the first steps, which refer to `requests`.
[[nodiscard]] std::vector<store::TransactionStep> logged_steps(std::span<const LogEvent> requests);

}  // namespace vxs::ingest
