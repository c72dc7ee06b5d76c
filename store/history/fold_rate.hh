// How many records one commit may hold: one, unless their domain is over its rate or history lags
// behind. A function of the records' times and of the lag alone: no clock.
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
  /// History may lag so far behind before it folds.
  static constexpr std::int64_t kLagUs = 500'000;
  static constexpr unsigned kMostFolded = 64;
  static constexpr std::uint64_t kBytesOfCommit = 4096;

  /// `per_second`: commits for each domain; 0: nothing is ever folded. `without_rate`: domains
  /// without quotas (G1), whose commits stay single as long as history keeps up.
  explicit FoldRate(std::uint32_t per_second, std::vector<DomId> without_rate = {0})
      : rate_(per_second), without_rate_(std::move(without_rate)) {}

  /// The number of records that the commit with this record may hold: 1, 4, 16 or 64. Counts the
  /// share of a commit that the record costs. A domain may make a second's worth of commits at
  /// once; beyond that they are folded, more and more, until it is at its rate. Lag folds the
  /// records of guests that have at least an equal share in the work of the last seconds, and of
  /// domains in `without_rate` that are beyond the rate. So a domain's commits are never folded
  /// because another domain makes history lag.
  [[nodiscard]] unsigned next(DomId domid, std::int64_t time_us, std::int64_t lag_us);
  /// A record that becomes no commit: work all the same.
  void left_out(DomId domid, std::int64_t time_us);
  /// A commit with one record of each of `domains` took so many bytes: beyond kBytesOfCommit they
  /// count as further commits. (A write 950 directories deep takes 100 KB.)
  void charge(std::span<const DomId> domains, std::uint64_t bytes) noexcept;

 private:
  // In millionths of a commit, from -1 to +1 seconds' worth.
  struct Budget {
    std::int64_t left = 0;
    std::int64_t time_us = 0;
    std::uint64_t work = 0;  // bytes; half of it is forgotten each second
  };
  void work(Budget& budget, std::uint64_t bytes) noexcept;
  void forget_work(std::int64_t time_us) noexcept;

  std::uint32_t rate_;
  std::vector<DomId> without_rate_;
  std::unordered_map<DomId, Budget> budgets_;  // at most one for each of 65,536 domids
  std::uint64_t all_work_ = 0;
  std::size_t workers_ = 0;  // domains with any
  std::int64_t worked_us_ = 0;
};

}  // namespace vxs::store
