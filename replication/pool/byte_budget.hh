// Accounts for the data that a writer adds to etcd. etcd keeps every old value until its next
// compaction, so a writer without a limit can fill it, which stops the disk locks too.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "replication/pool/actions.hh"

namespace vxs::replication {

/// A sustained rate and a burst. The budget never refuses a batch: the caller slows its source down
/// while there is an overdraft. It uses no clock.
class ByteBudget {
 public:
  ByteBudget(std::uint64_t bytes_per_second, std::uint64_t burst_bytes) noexcept
      : bytes_per_second_(bytes_per_second), burst_(time_for(burst_bytes)) {}

  /// Returns the approximate space that the revisions of `batch` occupy in etcd.
  [[nodiscard]] static std::uint64_t cost(const Batch& batch) noexcept {
    std::uint64_t bytes = kRevisionBytes * (batch.deleted_prefixes.size() + batch.puts.size());
    for (const Transaction::Put& put : batch.puts) bytes += put.value.size();
    return bytes;
  }
  void spend(std::uint64_t bytes, Time now) noexcept {
    paid_until_ = std::max(paid_until_, now) + time_for(bytes);
  }
  /// Returns the time until the past spending is within the limits again, or zero if it is now.
  [[nodiscard]] Time overdraft(Time now) const noexcept {
    return std::max(paid_until_ - now - burst_, Time());
  }

 private:
  /// The approximate size of a revision's key and metadata in etcd.
  static constexpr std::uint64_t kRevisionBytes = 256;

  [[nodiscard]] Time time_for(std::uint64_t bytes) const noexcept {
    return Time(static_cast<Time::rep>(bytes * Time::period::den / bytes_per_second_));
  }

  std::uint64_t bytes_per_second_;
  Time burst_;
  Time paid_until_{};  ///< when the past spending would have been complete at the sustained rate
};

}  // namespace vxs::replication
