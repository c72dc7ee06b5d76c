// Attributes daemon crashes to the domain for which the daemon was working
// (docs/explanation/architecture.md, "Crash attribution").
#pragma once

#include <cstdint>
#include <optional>
#include <type_traits>
#include <utility>

#include "daemon/session/layout.hh"
#include "protocol/ids.hh"

namespace vxs::daemon {

/// The kinds of work that the daemon does for a domain. Disabling the domain's ring ends kRequest
/// and kServing. The others are repeated after a restart, so each is skipped once it has been
/// abandoned.
enum class Work : std::uint8_t {
  kServing = 1,       ///< ring I/O, resets, held requests and the events of its watches
  kSession = 2,       ///< restoring its watches and its session at start-up
  kTransactions = 4,  ///< restoring and rebasing its transactions
  kEvents = 8,        ///< firing the replayed events of its commits
  kCleanUp = 16,      ///< removing its nodes after its destruction
  kRequest = 32,      ///< the request that SessionArea::begin_request() names
};

/// A view of a session_layout::CrashTable. Main thread only.
class CrashLedger {
 public:
  /// Stands for all privileged clients.
  static constexpr DomId kHost = 0;
  /// After this many crashes, a guest's ring is disabled and work that crashes is abandoned.
  static constexpr unsigned kLimit = 2;

  explicit CrashLedger(session_layout::CrashTable& table) noexcept : table_(&table) {}

  /// Calls `function`, and attributes a crash during the call to `domid`. Calls may be nested. An
  /// exception leaves the attribution in place, because it terminates the daemon.
  template <typename Function>
  auto run(DomId domid, Work work, Function&& function) {
    const std::uint32_t outer = table_->current;
    switch_to(domid, work);
    if constexpr (std::is_void_v<std::invoke_result_t<Function>>) {
      std::forward<Function>(function)();
      session_layout::store_word(table_->current, outer);
    } else {
      auto result = std::forward<Function>(function)();
      session_layout::store_word(table_->current, outer);
      return result;
    }
  }
  /// Changes the attribution for the rest of the innermost run(), or until end_work().
  void switch_to(DomId domid, Work work) noexcept {
    session_layout::store_word(table_->current,
                               static_cast<std::uint32_t>(work) << kWorkShift | domid);
  }
  void end_work() noexcept { session_layout::store_word(table_->current, 0); }
  /// The domain to which a crash would be attributed now.
  [[nodiscard]] DomId current_domain() const noexcept {
    return static_cast<DomId>(table_->current);
  }

  /// The flag that the handler of fatal signals sets if the daemon itself caused the signal.
  [[nodiscard]] std::uint32_t& fault_flag() noexcept { return table_->faulted; }

  struct Crash {
    DomId domid = kHost;
    Work work = Work::kServing;
    /// The crash moved the domain towards the limit, or made the daemon abandon the work. Only a
    /// few crashes per domain can do so.
    bool is_contained = false;
  };
  /// Call this once at start-up. If the previous process was working for a domain and
  /// `is_own_fault`, counts the crash and returns it. Clears the fault flag.
  std::optional<Crash> count_previous_exit(bool is_own_fault) noexcept;

  /// Returns the number of crashes that are attributed to the domain.
  [[nodiscard]] unsigned count(DomId domid) const noexcept;
  /// Returns whether `work` for the domain has crashed the daemon at or beyond the limit.
  [[nodiscard]] bool is_abandoned(DomId domid, Work work) const noexcept;
  /// Resets the domain's count and its abandoned work.
  void forget(DomId domid) noexcept;

 private:
  using Entry = session_layout::CrashTable::Entry;
  static constexpr unsigned kWorkShift = 16;

  [[nodiscard]] Entry* find(DomId domid) const noexcept;
  [[nodiscard]] Entry& find_or_add(DomId domid) noexcept;

  session_layout::CrashTable* table_;
};

}  // namespace vxs::daemon
