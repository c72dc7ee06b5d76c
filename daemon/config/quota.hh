// Names, defaults and values of the per-domain quotas (conformance G).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace vxs::config {

/// A resource that is limited per domain. CONTROL quota and GET_QUOTA list them in this order.
enum class Quota : std::uint8_t {
  kNodes,                ///< number of nodes owned
  kWatches,              ///< number of watches on a connection
  kOutstanding,          ///< number of requests whose reply or watch events are undelivered (G5)
  kMemory,               ///< bytes of memory accounted to a domain (G6)
  kTransactions,         ///< number of open transactions
  kTransactionNodes,     ///< number of distinct nodes accessed by a transaction
  kNodePermissions,      ///< number of entries in one SET_PERMS request
  kPathMax,              ///< bytes in a path, excluding /local/domain/<n>/ (C5)
  kNodeSize,             ///< bytes in one node; see transactions::node_size()
  kTransactionRequests,  ///< number of requests in a transaction
  kSoftMemory,           ///< like kMemory, but exceeding it only logs a warning
};
inline constexpr std::size_t kQuotaCount = 11;

/// The maximum value of a quota. C xenstored stores quotas in an int.
inline constexpr std::uint32_t kQuotaValueMax = 0x7FFFFFFF;

/// The static description of a quota.
struct QuotaInfo {
  Quota quota;
  std::string_view name;   ///< as in GET_QUOTA, including any "soft-" prefix
  std::string_view alias;  ///< older name used in C xenstored 4.17 or its usage text; may be empty
  std::uint32_t default_value;
  std::string_view description;  ///< for CONTROL quota and the docs; contains no NUL or newline
  bool soft;                     ///< exceeding it only logs a warning
};

/// Returns all quotas in enum order.
[[nodiscard]] std::span<const QuotaInfo, kQuotaCount> quota_infos() noexcept;
[[nodiscard]] const QuotaInfo& quota_info(Quota quota) noexcept;

/// Looks up a quota by GET_QUOTA name ("nodes", "soft-memory") or alias ("permissions",
/// "path-length").
[[nodiscard]] std::optional<Quota> quota_from_name(std::string_view name) noexcept;
/// Looks up a soft quota by its name without "soft-" ("memory"), as used by -q and CONTROL
/// quota-soft.
[[nodiscard]] std::optional<Quota> soft_quota_from_name(std::string_view name) noexcept;

/// One value per quota; 0 means unlimited. Each domain gets its own copy of the global settings.
struct QuotaSettings {
  std::array<std::uint32_t, kQuotaCount> values;

  /// Initialises each quota to its default.
  QuotaSettings() noexcept;
  [[nodiscard]] std::uint32_t operator[](Quota quota) const noexcept {
    return values[static_cast<std::size_t>(quota)];
  }
  [[nodiscard]] std::uint32_t& operator[](Quota quota) noexcept {
    return values[static_cast<std::size_t>(quota)];
  }
  friend bool operator==(const QuotaSettings&, const QuotaSettings&) = default;
};

}  // namespace vxs::config
