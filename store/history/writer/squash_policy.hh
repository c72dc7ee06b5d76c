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

class SquashPolicy {
 public:
  /// The lag above which records are squashed.
  static constexpr std::int64_t kLagThresholdUs = 500'000;
  static constexpr unsigned kMaxSquashedRecords = 64;
  static constexpr std::uint64_t kBytesPerCommit = 4096;

  /// `per_second` is the commit rate allowed for each domain; 0 disables squashing.
  /// `exempt_domains` are the domains without quotas (conformance item G1), whose records are
  /// squashed only while the history lags.
  explicit SquashPolicy(std::uint32_t per_second, std::vector<DomId> exempt_domains = {0})
      : rate_(per_second), exempt_domains_(std::move(exempt_domains)) {}

  /// Returns how many records the commit containing this record may hold (1, 4, 16 or 64), and
  /// charges the domain the corresponding fraction of a commit.
  ///
  /// A domain may burst one second's worth of commits. Beyond that, its records are squashed
  /// increasingly until it is back within its rate. Lag causes squashing only for guests that did
  /// at least an average share of the recent work, and for exempt domains that exceed the rate. A
  /// domain is therefore never squashed because of lag that another domain caused.
  [[nodiscard]] unsigned admit(DomId domid, std::int64_t time_us, std::int64_t lag_us);
  /// Accounts for the work of a record that does not produce a commit.
  void charge_omitted(DomId domid, std::int64_t time_us);
  /// Charges `domains`, which has one entry per record, for a commit of `bytes` bytes. Bytes beyond
  /// kBytesPerCommit count as additional commits. (A write 950 directories deep needs 100 KB.)
  void charge(std::span<const DomId> domains, std::uint64_t bytes) noexcept;

 private:
  // A token bucket. The balance is in millionths of a commit and stays within plus or minus one
  // second's worth of commits.
  struct Budget {
    std::int64_t balance = 0;
    std::int64_t time_us = 0;
    std::uint64_t work = 0;  // In bytes; halved every second.
  };
  void add_work(Budget& budget, std::uint64_t bytes) noexcept;
  void decay_work(std::int64_t time_us) noexcept;

  std::uint32_t rate_;
  std::vector<DomId> exempt_domains_;
  std::unordered_map<DomId, Budget> budgets_;  // At most one entry per domid (65,536).
  std::uint64_t total_work_ = 0;
  std::size_t active_domains_ = 0;  // Domains with non-zero work.
  std::int64_t last_decay_us_ = 0;
};

}  // namespace vxs::store
