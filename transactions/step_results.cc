#include "transactions/step_results.hh"

#include <string_view>

#include "protocol/permissions.hh"

namespace vxs::transactions {

void StepResults::add(std::size_t position, const Operation& operation,
                      const OperationReply& reply) {
  constexpr std::size_t kTypicalSteps = 8;
  if (position != results_.size() || position == store::TransactionDetails::kMaxSteps) return;
  results_.reserve(kTypicalSteps);
  StepResult& result = results_.emplace_back();
  if (!reply.ok) {
    result.error = reply.error;
    return;
  }
  std::string permissions;
  std::string_view data;
  if (operation.kind == OperationKind::kSetPerms) {
    protocol::append_perm_entries(operation.perms->entries(), permissions);
    data = permissions;
  } else if (operation.kind == OperationKind::kDirectoryPart) {
    data = reply.data.substr(reply.generation_length);
    // An empty name marks the end of the list (B6).
    if (data.size() == 1 || data.ends_with(std::string_view("\0\0", 2))) data.remove_suffix(1);
  } else if (operation.kind < OperationKind::kWrite) {
    data = reply.data;
  }
  result.data_size = static_cast<std::uint32_t>(data.size());
  result.is_stored = data.size() <= store::TransactionStep::kMaxDataBytes &&
                     data_.size() + data.size() <= kMaxStoredBytes;
  if (result.is_stored) data_ += data;
}

void StepResults::list(std::span<const LoggedOperation> log,
                       std::vector<store::TransactionStep>& steps) const {
  steps.clear();
  std::string_view stored = data_;
  std::size_t bytes = 0;
  for (const StepResult& result : results_) {
    const Operation& operation = log[steps.size()].operation;
    store::TransactionStep step{
        .request = message_type(operation.kind), .path = operation.path, .error = result.error};
    std::size_t size = result.data_size;
    if (operation.kind == OperationKind::kWrite && !result.error) {
      size = operation.value.size();
      if (size <= store::TransactionStep::kMaxDataBytes) step.data = operation.value;
    } else if (result.is_stored) {
      step.data = stored.substr(0, size);
      stored.remove_prefix(size);
    }
    step.omitted_bytes = static_cast<std::uint32_t>(size - step.data.size());
    bytes += step.path.size() + step.data.size();
    if (bytes > store::TransactionDetails::kMaxStepBytes) return;
    steps.push_back(step);
  }
}

}  // namespace vxs::transactions
