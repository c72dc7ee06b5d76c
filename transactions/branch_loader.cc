#include "transactions/branch_loader.hh"

#include <algorithm>

namespace vxs::transactions {

Result<bool, BranchLogError> BranchLoader::advance(std::string_view log, std::size_t steps) {
  const auto invalid_entry = [this](std::string_view reason) {
    return tl::unexpected(BranchLogError{.offset = offset_, .reason = reason});
  };
  if (log.size() < offset_) return invalid_entry("the log was discarded");
  for (std::string_view rest = log.substr(offset_); !rest.empty();) {
    if (steps == 0) return false;
    const auto entry = decode_entry(rest, base_.perm_table());
    if (!entry) return invalid_entry(entry.error().reason);
    const auto found = open_.find(entry->tx_id);
    std::size_t steps_taken = 1;
    if (entry->kind == BranchLogEntry::Kind::kStarted) {
      if (found != open_.end()) return invalid_entry("transaction is already open");
      options_.start = entry->start;
      open_.emplace(entry->tx_id, std::make_unique<Branch>(entry->tx_id, base_, caller_, options_));
    } else if (found == open_.end()) {
      return invalid_entry("transaction is not open");
    } else if (entry->kind == BranchLogEntry::Kind::kEnded) {
      open_.erase(found);
    } else {
      steps_taken = found->second->load(*entry) + entry->operation.value.size() / 1024;
    }
    steps -= std::min(steps, steps_taken);
    offset_ = log.size() - rest.size();
  }
  return true;
}

}  // namespace vxs::transactions
