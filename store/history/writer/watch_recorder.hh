// Converts records and snapshots into events of the watch log, and charges guests for them.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "store/base/result.hh"
#include "store/history/writer/history_quota.hh"
#include "store/history/writer/watch_log_writer.hh"
#include "store/state/record.hh"
#include "store/state/system_state.hh"

namespace vxs::store {

/// The watches that belong to a snapshot of the tree.
struct WatchSnapshot {
  const SystemState* state = nullptr;  ///< Null if they are unknown.
  /// False if a connection ID may refer to a different client than before the snapshot.
  bool keeps_connections = false;
};

/// Not thread-safe.
class WatchRecorder {
 public:
  /// The references must outlive this object.
  WatchRecorder(WatchLogWriter& log, HistoryQuota& quota, const HasValue& has_value,
                DomId control_domid, DomId store_domid)
      : log_(log),
        quota_(quota),
        has_value_(has_value),
        control_domid_(control_domid),
        store_domid_(store_domid) {}

  /// Ignores records that affect no watch. A release needs add_release() instead.
  void add(const StateRecord& record);
  void add_release(DomId domid, Seq seq, std::int64_t time_us);
  /// Ends all watches.
  void add_reset(Seq seq, std::int64_t time_us);
  /// Replaces all watches. Errors: kIo, kDamaged.
  [[nodiscard]] Result<void> add_snapshot(const WatchSnapshot& snapshot, Seq seq,
                                          std::int64_t time_us);

 private:
  [[nodiscard]] WatchClient describe(const Origin& origin) const;
  [[nodiscard]] Payer find_payer(const Origin& origin, const WatchEvent& event);
  /// Appends a client's event or, if its payer is over quota, marks the omission.
  void add_request(const Origin& origin, WatchEvent event);
  /// Appends the watches of one connection. `event` has the fields that they share.
  void add_found(const WatchSet& watches, WatchEvent event);

  WatchLogWriter& log_;
  HistoryQuota& quota_;
  const HasValue& has_value_;
  const DomId control_domid_, store_domid_;
  /// The connections and payers for which another kOmit event would have no effect.
  std::set<std::pair<ConnectionId, DomId>> omitted_;
  /// The payer of the previous event, and WatchLogWriter::written_seq() at that time.
  std::optional<std::pair<DomId, Seq>> last_charge_;
};

}  // namespace vxs::store
