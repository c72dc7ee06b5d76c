// Decides how many records may be squashed into one commit. Each record normally gets its own
// commit, unless its domain exceeds the commit rate or the history lags behind the journal. The
// decision depends only on record timestamps and the reported lag, never on a clock.
#pragma once

#include <cstdint>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::store {

class FoldRate {
 public:
  /// The lag above which records are squashed.
  static constexpr std::int64_t kLagUs = 500'000;
  static constexpr unsigned kMostFolded = 64;
  static constexpr std::uint64_t kBytesOfCommit = 4096;

  /// `per_second` is the commit rate allowed for each domain; 0 disables squashing.
  /// `exempt_domains` are the domains without quotas (G1), whose records are squashed only while
  /// the history lags.
  explicit FoldRate(std::uint32_t per_second, std::vector<DomId> without_rate = {0})
      : rate_(per_second), without_rate_(std::move(without_rate)) {}

  /// Returns how many records the commit containing this record may hold (1, 4, 16 or 64), and
  /// charges the domain the corresponding fraction of a commit.
  ///
  /// A domain may burst one second's worth of commits. Beyond that, its records are squashed
  /// increasingly until it is back within its rate. Lag causes squashing only for guests that did
  /// at least an average share of the recent work, and for exempt domains that exceed the rate. A
  /// domain is therefore never squashed because of lag that another domain caused.
  [[nodiscard]] unsigned next(DomId domid, std::int64_t time_us, std::int64_t lag_us);
  /// Accounts for the work of a record that does not produce a commit.
  void left_out(DomId domid, std::int64_t time_us);
  /// Charges `domains`, which has one entry per record, for a commit of `bytes` bytes. Bytes beyond
  /// kBytesPerCommit count as additional commits. (A write 950 directories deep needs 100 KB.)
  void charge(std::span<const DomId> domains, std::uint64_t bytes) noexcept;

 private:
  // A token bucket. The balance is in millionths of a commit and stays within plus or minus one
  // second's worth of commits.
  struct Budget {
    std::int64_t left = 0;
    std::int64_t time_us = 0;
    std::uint64_t work = 0;  // In bytes; halved every second.
  };
  void work(Budget& budget, std::uint64_t bytes) noexcept;
  void forget_work(std::int64_t time_us) noexcept;

  std::uint32_t rate_;
  std::vector<DomId> without_rate_;
  std::unordered_map<DomId, Budget> budgets_;  // At most one entry per domid (65,536).
  std::uint64_t all_work_ = 0;
  std::size_t workers_ = 0;  // Domains with non-zero work.
  std::int64_t worked_us_ = 0;
};

}  // namespace vxs::store
