// The per-guest history quota: a token bucket that limits how many bytes each guest may add to the
// repository. It is driven by record timestamps and never reads a clock.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/record.hh"

namespace vxs::store {

class GuestShare {
 public:
  static constexpr std::int64_t kDayUs = 86'400'000'000;
  /// An over-quota guest returns to normal once this fraction of the burst size is available again.
  static constexpr double kFreeAgain = 0.25;

  /// `burst_bytes` is the bucket size; 0 disables the quota. `exempt_domains` are never limited
  /// (G1).
  GuestShare(std::uint64_t at_once, std::uint64_t a_day, std::vector<DomId> without)
      : at_once_(static_cast<double>(at_once)),
        a_day_(static_cast<double>(a_day)),
        without_(std::move(without)) {}

  /// Refills the guest's bucket up to `time_us` and returns true if the guest is over quota. Must
  /// be called before charge(), which ignores guests that have no bucket yet.
  [[nodiscard]] bool is_beyond(DomId domid, Incarnation incarnation, std::int64_t time_us);
  /// Charges the guest for adding `bytes` to the repository.
  void charge(DomId domid, double bytes) noexcept;
  /// Returns the time in microseconds that `guests` guests need to accumulate `bytes` between them,
  /// capped at one day.
  [[nodiscard]] std::int64_t time_for(double bytes, std::size_t guests) const noexcept;
  /// Tracks domain creation and destruction, so that a guest keeps its balance across a reboot. A
  /// rebooted guest has a new domid but the same handle.
  void follow(const StateRecord& record);

  /// Returns the guests that exceeded their quota since the last call. Each guest is reported only
  /// once.
  [[nodiscard]] std::vector<DomId> take_news() { return std::exchange(news_, {}); }
  using Handle = std::array<std::uint8_t, 16>;
  struct Guest {
    DomId domid = 0;
    Incarnation incarnation = 0;
    std::uint64_t at_once = 0;  ///< The burst size that the guest has used up.
    Handle handle{};            ///< All zeros if unknown.
  };
  /// Returns the over-quota guests, sorted by domid.
  [[nodiscard]] std::vector<Guest> beyond() const;
  [[nodiscard]] bool is_beyond(DomId domid) const noexcept;
  /// Restores an over-quota guest after a restart. Its balance is the amount by which the burst
  /// size has been raised since it was saved.
  void restore(const Guest& guest);

 private:
  struct Budget {
    Incarnation incarnation = 0;
    double left = 0;           // In bytes; negative if the guest is in debt.
    std::int64_t time_us = 0;  // Time of the last refill; 0 if not known yet.
    bool beyond = false;
    bool told = false;
    Handle handle{};  // All zeros if unknown.
  };
  void earn(Budget& budget, std::int64_t time_us) const noexcept;
  void end_life(DomId domid, std::int64_t time_us);

  double at_once_;
  double a_day_;
  std::vector<DomId> without_;
  std::unordered_map<DomId, Budget> budgets_;  // At most one entry per domid (65,536).
  // Destroyed guests, kept until their buckets are full again in case they return.
  std::map<Handle, Budget> ended_;
  std::vector<DomId> news_;
};

}  // namespace vxs::store
