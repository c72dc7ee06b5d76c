// Reads records from the journal as it grows, for the history writer and for replication. A tail
// can run on any thread, but is not itself thread-safe. It shares only the segments with the
// writer.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "store/journal/journal.hh"

namespace vxs::store {

class JournalTail {
 public:
  virtual ~JournalTail() = default;
  enum class Next : std::uint8_t {
    kRecord,  ///< `visit` was called with one record.
    kReset,   ///< The state is reset to empty before the next record. Returned once per reset.
    kEnd,     ///< All durable records have been read.
    kLost,    ///< The segment with the next record was removed, leaving a gap, or is damaged.
  };
  /// Reads the next durable record. Its permissions are interned in the PermTable that was passed
  /// to open_tail(), and its views are valid only during the call to `visit`.
  [[nodiscard]] virtual Next next(const std::function<void(const Record&)>& visit) = 0;
  /// Returns the sequence number of the next record to be read.
  [[nodiscard]] virtual Seq position() const noexcept = 0;
  /// Returns the first sequence number at or after position() for which next() reports kReset, or
  /// 0.
  [[nodiscard]] virtual Seq next_reset() const = 0;
};

/// Returns a tail that reads `journal` starting at `from_seq`. `perms` must belong to the thread
/// that uses the tail. `env` and `perms` must outlive the tail.
[[nodiscard]] std::unique_ptr<JournalTail> open_tail(Env& env, const Journal& journal,
                                                     PermTable& perms, Seq from_seq);

}  // namespace vxs::store
