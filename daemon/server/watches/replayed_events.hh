// Collects the watch events of the most recent records during journal replay. They are fired again
// after a restart, because the previous process may have crashed before it queued all of them.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/journal/journal.hh"
#include "store/tree/tree.hh"
#include "transactions/fired.hh"

namespace vxs::daemon {

/// Keeps the trees from before and after each record that fired events, until it is destroyed.
class ReplayedEvents {
 public:
  struct Path {
    std::string path;
    transactions::FiredPath fired;  ///< `fired.path` is invalid; use `path`
  };
  struct Event {
    Seq seq = 0;
    store::Tree before;
    store::Tree after;
    std::vector<Path> paths;       ///< commits only
    store::Origin origin{};        ///< commits only; just `domid` and `connection` are set
    std::string_view special{};    ///< "@introduceDomain" or "@releaseDomain"
    std::optional<DomId> domid{};  ///< the domain that `special` refers to
  };

  /// Introducing `control_domid` fires no event (F2).
  explicit ReplayedEvents(DomId control_domid) : control_domid_(control_domid) {}
  /// Collects the events of one record. Call this from the store::ReplayHook.
  void add(const store::ReplayedRecord& replayed);
  [[nodiscard]] const std::vector<Event>& events() const noexcept { return events_; }

 private:
  DomId control_domid_;
  std::vector<Event> events_;
};

}  // namespace vxs::daemon
