#include "tools/vxs/ingest/logged_steps.hh"

#include "store/history/format/transaction_steps.hh"

namespace vxs::ingest {

transactions::OperationKind operation_kind(LogEvent::Kind kind) noexcept {
  using enum transactions::OperationKind;
  if (kind == LogEvent::Kind::kWrite) return kWrite;
  if (kind == LogEvent::Kind::kMkdir) return kMkdir;
  if (kind == LogEvent::Kind::kRm) return kRm;
  if (kind == LogEvent::Kind::kSetPerms) return kSetPerms;
  if (kind == LogEvent::Kind::kDirectory) return kDirectory;
  return kind == LogEvent::Kind::kGetPerms ? kGetPerms : kRead;
}

std::optional<protocol::ErrorCode> parse_error_name(std::string_view name) noexcept {
  if (name == "EQUOTA") return protocol::ErrorCode::kNospc;
  for (unsigned i = 0; i <= static_cast<unsigned>(protocol::ErrorCode::kPerm); ++i) {
    const auto code = static_cast<protocol::ErrorCode>(i);
    if (protocol::error_name(code) == name) return code;
  }
  return std::nullopt;
}

std::vector<store::TransactionStep> logged_steps(std::span<const LogEvent> requests) {
  std::vector<store::TransactionStep> steps;
  for (const LogEvent& request : requests) {
    if (steps.size() == store::TransactionDetails::kMaxSteps) break;
    store::TransactionStep step{.request = transactions::message_type(operation_kind(request.kind)),
                                .path = request.path};
    if (!request.error.empty()) {
      step.error = parse_error_name(request.error);
      if (!step.error) break;
    } else if (!request.modifies() && !request.has_reply) {
      step.omitted_bytes = store::kUnknownStepData;
    } else if (request.value.size() > store::TransactionStep::kMaxDataBytes) {
      step.omitted_bytes = static_cast<std::uint32_t>(request.value.size());
    } else {
      step.data = request.value;
    }
    steps.push_back(step);
  }
  return steps;
}

}  // namespace vxs::ingest
