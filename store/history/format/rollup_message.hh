// Builds the message of a rollup commit, which replaces several commits of the source branch and
// lists their records.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::store {

class RollupMessage {
 public:
  /// Once the record list reaches this size, further records are only counted.
  static constexpr std::size_t kMaxBytes = 2U << 20U;

  /// Each commit covers `interval_us` of record time. For `coalesces_writes`, see
  /// coalesce_writes().
  RollupMessage(std::int64_t interval_us, bool coalesces_writes) noexcept
      : interval_us_(interval_us), coalesces_writes_(coalesces_writes) {}

  /// Returns true for a commit that is not squashed with others: a snapshot, a gap, an aggregate
  /// commit, or a bookkeeping commit that changes no node.
  [[nodiscard]] static bool is_standalone(std::string_view message) noexcept;

  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  /// The number of records added.
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  /// Returns false if the commit belongs to another interval or host boot than the commits added so
  /// far. REQUIRES: !empty().
  [[nodiscard]] bool accepts(std::string_view message, std::int64_t time_us) const noexcept;
  /// Adds the message of an ordinary or squashed commit. For a merge, pass the message of the
  /// transaction's commit. An aggregate commit is allowed unless empty(). REQUIRES: empty() or
  /// accepts(message, time_us).
  void add(std::string_view message, std::int64_t time_us);
  /// Returns a squashed commit message (docs/reference/git-format.md), or the original message if
  /// there is only one record.
  [[nodiscard]] std::string message() const;
  /// The domid that made all the changes, or "daemon" or "multiple".
  [[nodiscard]] const std::string& domain() const noexcept { return domain_; }
  void clear();
  /// Frees spare capacity left over from longer messages.
  void release_memory() noexcept {
    lines_.shrink_to_fit();
    first_message_.shrink_to_fit();
  }

 private:
  void add_record(std::string_view message, std::int64_t time_us);

  std::int64_t interval_us_;
  bool coalesces_writes_;
  std::string lines_;          // the Record lines, each followed by its details
  std::string first_message_;  // returned unchanged if there is only one record
  std::string domain_;
  std::string boot_;
  std::size_t count_ = 0;
  std::size_t unlisted_ = 0;  // records that are counted but not listed
  Seq first_seq_ = 0, last_seq_ = 0;
  std::int64_t time_us_ = 0;
};

}  // namespace vxs::store
