// The per-guest history quota: a token bucket that limits how many bytes each guest may add to the
// repository. It is driven by record timestamps and never reads a clock.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/history/format/change_description.hh"
#include "store/state/record.hh"

namespace vxs::store {

/// The quota to which a record is charged.
struct Payer {
  DomId domid = 0;             ///< The author, or the guest on whose behalf a backend writes.
  DomId author = 0;            ///< The domain that made the request.
  bool is_over_quota = false;  ///< If so, the record needs the reserve to get a commit.
};

/// Each guest has two buckets. The second, its reserve, keeps the evidence about its devices in the
/// history while it is over quota.
class HistoryQuota {
 public:
  static constexpr std::int64_t kDayUs = 86'400'000'000;
  /// An over-quota guest returns to normal once this fraction of the burst size is available again.
  static constexpr double kRecoveryFraction = 0.25;
  /// The size and the refill rate of the reserve are those of the quota divided by this.
  static constexpr double kReserveDivisor = 16;
  /// The minimum size of the reserve, which covers a start and a shutdown with several devices.
  static constexpr double kMinReserveBytes = 256 << 10U;

  /// `burst_bytes` is the bucket size; 0 disables the quota. `exempt_domains` are never limited
  /// (conformance item G1).
  HistoryQuota(std::uint64_t burst_bytes, std::uint64_t bytes_per_day,
               std::vector<DomId> exempt_domains)
      : burst_bytes_(static_cast<double>(burst_bytes)),
        bytes_per_day_(static_cast<double>(bytes_per_day)),
        exempt_domains_(std::move(exempt_domains)) {}

  /// Refills the guest's bucket up to `time_us` and returns true if the guest is over quota. Must
  /// be called before charge(), which ignores guests that have no bucket yet.
  [[nodiscard]] bool is_over_quota(DomId domid, Incarnation incarnation, std::int64_t time_us);
  /// Charges the guest for adding `bytes` to the repository.
  void charge(DomId domid, double bytes) noexcept;
  /// Returns the payer of a commit, with its buckets refilled. Call it once for each such record.
  /// `has_value` examines the tree before the changes.
  ///
  /// A backend follows its frontend, so the guest pays for the changes that it can provoke in its
  /// backend directories. A driver domain is not trusted. It may pass on changes only to the guests
  /// that it serves, and only as many as the changes to their frontends explain.
  [[nodiscard]] Payer find_payer(const Origin& origin, std::span<const Change> changes,
                                 std::int64_t time_us, const HasValue& has_value);
  /// Like find_payer(), for a record that its author always pays for. A record that is much larger
  /// than the author's balance exhausts the quota instead of overdrawing it.
  [[nodiscard]] Payer author_as_payer(const Origin& origin, std::span<const Change> changes,
                                      std::int64_t time_us);
  /// Returns false for the exempt domains, even if the quota is disabled.
  [[nodiscard]] bool is_guest(DomId domid) const noexcept;
  /// Like charge(), but takes the bytes from the reserve if the payer is over quota.
  void charge(const Payer& payer, double bytes) noexcept;
  /// Returns true if the guest's reserve was not empty at its last refill.
  [[nodiscard]] bool has_reserve(DomId domid) const noexcept;
  /// Returns true if the guest may overdraw its empty reserve to invalidate a device state. The
  /// overdraft is kMinReserveBytes for each boot and for each time that it exceeds its quota.
  [[nodiscard]] bool has_overdraft(DomId domid) const noexcept;
  /// Returns the time in microseconds that `guests` guests need to accumulate `bytes` between them,
  /// capped at one day.
  [[nodiscard]] std::int64_t refill_time_us(double bytes, std::size_t guests) const noexcept;
  /// Tracks domain creation and destruction, so that a guest keeps its balance across a reboot. A
  /// rebooted guest has a new domid but the same Xen domain handle (UUID).
  void track_lifecycle(const StateRecord& record);
  /// Ends all domains, for which a host reboot leaves no records.
  void retire_all(std::int64_t time_us);

  /// Returns the guests that exceeded their quota since the last call. Each guest is reported only
  /// once.
  [[nodiscard]] std::vector<DomId> take_newly_over_quota() {
    return std::exchange(newly_over_quota_, {});
  }
  using Handle = std::array<std::uint8_t, 16>;
  struct Guest {
    DomId domid = 0;
    Incarnation incarnation = 0;
    /// The bytes that the guest has used: the bucket size at that time, if it is over quota.
    std::uint64_t burst_bytes = 0;
    Handle handle{};  ///< All zeros if unknown.
  };
  /// Returns the over-quota guests, sorted by domid.
  [[nodiscard]] std::vector<Guest> over_quota_guests() const;
  /// Also returns the guests that have used a substantial part of their quota. The usage is rounded
  /// down to eighths, so the result seldom changes.
  [[nodiscard]] std::vector<Guest> guests_to_save() const;
  [[nodiscard]] bool is_over_quota(DomId domid) const noexcept;
  /// Restores a guest after a restart, with a full reserve. The balance of an over-quota guest is
  /// the amount by which the burst size has been raised since it was saved.
  void restore(const Guest& guest);

 private:
  struct Budget {
    Incarnation incarnation = 0;
    double balance = 0;        // In bytes; negative if the guest is in debt.
    std::int64_t time_us = 0;  // Time of the last refill; 0 if not known yet.
    bool over_quota = false;
    bool reported = false;
    Handle handle{};  // All zeros if unknown.
    double reserve_used = 0;
    double overdraft_used = 0;
    // The bytes that each driver domain may pass on to this guest, and those that it has passed on.
    double backend_allowance = 0;
    std::map<DomId, double> backend_usage{};
  };
  [[nodiscard]] bool is_exempt(DomId domid) const noexcept;
  [[nodiscard]] std::optional<DomId> find_backend_payer(DomId author,
                                                        std::span<const Change> changes,
                                                        const HasValue& has_value);
  void grant_backend_allowance(DomId author, std::span<const Change> changes);
  void refill(Budget& budget, std::int64_t time_us) const noexcept;
  void retire_domain(DomId domid, std::int64_t time_us);

  double burst_bytes_;
  double bytes_per_day_;
  std::vector<DomId> exempt_domains_;
  std::unordered_map<DomId, Budget> budgets_;  // At most one entry per domid (65,536).
  // The budgets of destroyed guests. Each is kept until its bucket is full again, in case the VM
  // restarts.
  std::map<Handle, Budget> retired_;
  std::vector<DomId> newly_over_quota_;
};

}  // namespace vxs::store
