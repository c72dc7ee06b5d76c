// Reads the watch log (format/watch_log.hh): the watches at a revision, or in the whole history.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// An event that remained in effect for a time: a watch, a target or an omission.
struct WatchPeriod {
  struct End {
    WatchEvent::Kind cause = WatchEvent::Kind::kUnwatch;
    Seq seq = 0;
    std::int64_t time_us = 0;
  };
  WatchEvent start;
  std::optional<End> end{};
};

/// The point just after record `seq`, or at `time_us` if that is later.
struct WatchPoint {
  Seq seq = ~Seq{0};
  std::optional<std::int64_t> time_us{};
  Seq max_seq = ~Seq{0};  ///< Later records are after the point, whatever their timestamps.
};

/// Returns the events that were in effect at `point`, oldest first, or nullopt if watches were not
/// recorded then. `newest` is the head of `main`, or any commit on it that includes `point`.
/// Errors: kIo, kDamaged.
[[nodiscard]] Result<std::optional<std::vector<WatchEvent>>> read_watches_at(
    const Repository& repository, const ObjectId& newest, WatchPoint point);

/// Calls `visit` once for each retained period, in no particular order. A period whose end has
/// expired ends with kLost. Returns false if the history records no watches. Errors: kIo, kDamaged.
[[nodiscard]] Result<bool> walk_watches(const Repository& repository, const ObjectId& newest,
                                        const std::function<void(const WatchPeriod&)>& visit);

/// Returns true if a copy has watch events after record `seq` that queries ignore, because no
/// commit covers them.
[[nodiscard]] bool has_untrusted_watches(const Repository& repository, Seq seq);

/// A record that registered a watch, or ended watches of one connection.
struct WatchChange {
  Seq seq = 0;
  std::int64_t time_us = 0;
  WatchEvent::Kind kind = WatchEvent::Kind::kWatch;  ///< kWatch, kUnwatch, kClose or kRelease.
  std::vector<WatchEvent> watches{};                 ///< Their registrations. Never empty.

  [[nodiscard]] bool is_start() const noexcept { return kind == WatchEvent::Kind::kWatch; }
};

struct StoredWatchLog;

/// Lists the changes to watches, newest first, so that a caller can merge them with walk_log().
///
/// The index does not cover watches. A *bounded* search therefore reads an amount that depends only
/// on the size of the result: first the end of the range, and then the surroundings of the caller's
/// entries. It also finds the registration of each watch that was in effect there.
class WatchChanges {
 public:
  /// Receives the registration of a watch, and the change without its `watches`.
  using Predicate = std::function<bool(const WatchEvent&, const WatchChange&)>;

  /// Uses only the bounds of `range`. `repository` must outlive this object.
  WatchChanges(const Repository& repository, const ObjectId& head, LogFilter range,
               Predicate accepts, bool is_bounded);

  /// Removes and returns the newest remaining change, if it is after record `position`. A change in
  /// that record itself, which is a release, is dropped. Errors: kIo, kDamaged.
  [[nodiscard]] Result<std::optional<WatchChange>> take_after(Seq position);

  /// The newest record that a bounded search has skipped, or 0.
  [[nodiscard]] Seq skipped_seq() const noexcept { return skipped_seq_; }
  /// One kOmit event for each guest, and one kLost event, if they affect the searched records.
  [[nodiscard]] const std::map<DomId, WatchEvent>& omissions() const noexcept { return omissions_; }

 private:
  Result<void> read_more(Seq position);
  void add(const WatchPeriod& period);

  const Repository& repository_;
  ObjectId head_;
  LogFilter range_;
  Predicate accepts_;
  bool is_bounded_;
  std::int64_t spent_ = 0;  // The periods that were read, less an allowance for each entry.
  Seq unread_seq_;          // The newest record that has been neither read nor skipped.
  Seq skipped_seq_ = 0;
  std::shared_ptr<const StoredWatchLog> log_;  // The log that starts after `unread_seq_`, if read.
  std::map<Seq, WatchChange, std::greater<>> found_;
  std::map<DomId, WatchEvent> omissions_;
};

}  // namespace vxs::store::reader
