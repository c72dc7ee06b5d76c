#include "daemon/session/crash_ledger.hh"

#include <algorithm>
#include <span>

namespace vxs::daemon {

std::optional<CrashLedger::Crash> CrashLedger::count_previous_exit(bool is_own_fault) noexcept {
  const std::uint32_t current = std::exchange(table_->current, 0);
  table_->faulted = 0;
  const auto work = static_cast<std::uint8_t>(current >> kWorkShift);
  if (!is_own_fault || work == 0) return std::nullopt;
  Entry& entry = find_or_add(static_cast<DomId>(current));
  if (entry.count < UINT8_MAX) ++entry.count;
  const bool is_contained = (entry.abandoned & work) == 0;
  if (entry.count >= kLimit) entry.abandoned |= work;
  return Crash{.domid = entry.domid, .work = static_cast<Work>(work), .is_contained = is_contained};
}

unsigned CrashLedger::count(DomId domid) const noexcept {
  const Entry* const entry = find(domid);
  return entry != nullptr ? entry->count : 0;
}

bool CrashLedger::is_abandoned(DomId domid, Work work) const noexcept {
  const Entry* const entry = find(domid);
  return entry != nullptr && (entry->abandoned & static_cast<std::uint8_t>(work)) != 0;
}

void CrashLedger::forget(DomId domid) noexcept {
  if (Entry* const entry = find(domid)) entry->count = 0;
}

CrashLedger::Entry* CrashLedger::find(DomId domid) const noexcept {
  const std::span all(table_->entries);
  for (Entry& entry : all.first(std::min<std::size_t>(table_->used, all.size()))) {
    if (entry.count != 0 && entry.domid == domid) return &entry;
  }
  return nullptr;
}

CrashLedger::Entry& CrashLedger::find_or_add(DomId domid) noexcept {
  if (Entry* const entry = find(domid)) return *entry;
  // If the table is full, replace a guest that has reached the limit: the journal has recorded that
  // its ring is disabled.
  const auto value = [](const Entry& entry) {
    return entry.count == 0 ? 0 : entry.count >= kLimit ? 1 : 2;
  };
  Entry& entry = *std::ranges::min_element(table_->entries, {}, value);
  table_->used = std::max(table_->used, static_cast<std::uint32_t>(&entry - table_->entries) + 1);
  entry = {.domid = domid, .count = 0, .abandoned = 0};
  return entry;
}

}  // namespace vxs::daemon
