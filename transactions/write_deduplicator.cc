#include "transactions/write_deduplicator.hh"

namespace vxs::transactions {

void WriteDeduplicator::add(std::vector<store::Change>& changes, std::size_t first_new) {
  if (changes.size() == first_new) return;
  const store::Change last = changes.back();
  if (last.kind == store::ChangeKind::kRemove) write_index_.clear();
  if (last.kind != store::ChangeKind::kWrite) return;
  const auto [it, inserted] = write_index_.try_emplace(last.path, changes.size() - 1);
  if (inserted) return;
  // The earlier write still applies, because any removal would have cleared the index.
  changes[it->second].value = last.value;
  changes.pop_back();
}

}  // namespace vxs::transactions
