#include "daemon/config/values.hh"

#include <algorithm>
#include <array>
#include <cctype>

#include "store/base/byte_size.hh"
#include "store/base/numbers.hh"

namespace vxs::config {
namespace {

/// Placeholders for the unspecified part of a KeepFree that has only a size or only a percentage.
constexpr std::uint32_t kNoPercentLimit = 100;
constexpr std::uint32_t kNoSizeLimit = ~std::uint32_t{0};

constexpr std::array<std::string_view, 5> kTraceSwitches{"obj", "io", "wrl", "acc", "tdb"};

template <typename T, std::size_t kCount>
using NameTable = std::array<std::pair<std::string_view, T>, kCount>;
constexpr NameTable<OnReboot, 2> kOnRebootModes{
    {{"reset", OnReboot::kReset}, {"restore", OnReboot::kRestore}}};
constexpr NameTable<XenMode, 3> kXenModes{
    {{"auto", XenMode::kAuto}, {"on", XenMode::kOn}, {"off", XenMode::kOff}}};
constexpr NameTable<HistoryStorage, 2> kHistoryStorages{
    {{"disk", HistoryStorage::kDisk}, {"memory", HistoryStorage::kMemory}}};
constexpr NameTable<LogLevel, 4> kLogLevels{{{"error", LogLevel::kError},
                                             {"warning", LogLevel::kWarning},
                                             {"info", LogLevel::kInfo},
                                             {"debug", LogLevel::kDebug}}};
constexpr NameTable<bool, 2> kOnOff{{{"on", true}, {"off", false}}};

template <typename T, std::size_t kCount>
std::optional<T> find_value(const NameTable<T, kCount>& table, std::string_view text) noexcept {
  for (const auto& [name, value] : table) {
    if (name == text) return value;
  }
  return std::nullopt;
}

template <typename T, std::size_t kCount>
std::string_view find_name(const NameTable<T, kCount>& table, T value) noexcept {
  for (const auto& [name, candidate] : table) {
    if (candidate == value) return name;
  }
  return "default";
}

bool counts_bytes(Quota quota) {
  return quota == Quota::kMemory || quota == Quota::kSoftMemory || quota == Quota::kNodeSize ||
         quota == Quota::kPathMax;
}

}  // namespace

std::optional<OnReboot> parse_on_reboot(std::string_view text) noexcept {
  return find_value(kOnRebootModes, text);
}
std::optional<HistoryStorage> parse_history_storage(std::string_view text) noexcept {
  return find_value(kHistoryStorages, text);
}
std::string_view history_storage_name(HistoryStorage storage) noexcept {
  return find_name(kHistoryStorages, storage);
}

std::optional<std::chrono::seconds> parse_timeout(std::string_view text) {
  const auto timeout = kTimeoutRange.parse(text);
  if (!timeout) return std::nullopt;
  return std::chrono::ceil<std::chrono::seconds>(*timeout);
}

std::optional<std::uint32_t> parse_quota(Quota quota, std::string_view text) {
  const auto bytes = counts_bytes(quota) ? parse_size(text) : std::nullopt;
  if (bytes && *bytes <= kQuotaValueMax) return static_cast<std::uint32_t>(*bytes);
  return parse_number(text, kQuotaValueMax);
}

std::string quota_syntax(Quota quota) {
  return "an integer from 0 to " + std::to_string(kQuotaValueMax) +
         (counts_bytes(quota) ? ", or a size below 2GiB with a unit" : "");
}

std::optional<XenMode> parse_xen_mode(std::string_view text) noexcept {
  return find_value(kXenModes, text);
}
std::optional<LogLevel> parse_log_level(std::string_view text) noexcept {
  const auto matches = [text](std::string_view name) {
    return std::ranges::equal(text, name, {}, [](unsigned char c) { return std::tolower(c); });
  };
  for (const auto& [name, level] : kLogLevels) {
    if (matches(name)) return level;
  }
  return matches("warn") ? std::optional(LogLevel::kWarning) : std::nullopt;
}
std::optional<bool> parse_on_off(std::string_view text) noexcept {
  return find_value(kOnOff, text);
}

std::optional<KeepFree> parse_space_limit(std::string_view spec) {
  constexpr std::uint32_t kMaxPercent = 50;
  KeepFree limit{.percent = kNoPercentLimit, .mib = kNoSizeLimit};
  // The size may contain a space, so split off the percentage, which is first or last.
  std::string_view size = spec;
  if (spec.find('%') != std::string_view::npos) {
    const bool last = spec.ends_with('%');
    const std::size_t space = last ? spec.rfind(' ') : spec.find(' ');
    std::string_view percentage = spec;
    if (space != std::string_view::npos) {
      percentage = last ? spec.substr(space + 1) : spec.substr(0, space);
      size = last ? spec.substr(0, space) : spec.substr(space + 1);
    }
    if (!percentage.ends_with('%')) return std::nullopt;
    const auto percent = parse_number(percentage.substr(0, percentage.size() - 1), kMaxPercent);
    if (!percent) return std::nullopt;
    limit.percent = *percent;
    if (space == std::string_view::npos) return limit;
  }
  const auto bytes = parse_size(size);
  const auto mib = bytes ? round_up_to_mib(*bytes) : std::nullopt;
  if (!mib) return std::nullopt;
  limit.mib = *mib;
  return limit;
}

std::optional<std::uint32_t> round_up_to_mib(std::uint64_t bytes) noexcept {
  const std::uint64_t mib = bytes == 0 ? 0 : ((bytes - 1) >> 20U) + 1;
  if (mib >= kNoSizeLimit) return std::nullopt;
  return static_cast<std::uint32_t>(mib);
}

std::string format_space_limit(KeepFree limit) {
  std::string text;
  if (limit.percent != kNoPercentLimit) text = std::to_string(limit.percent) + "%";
  if (limit.mib == kNoSizeLimit) return text;
  if (!text.empty()) text += ' ';
  return text + format_exact_size(std::uint64_t{limit.mib} << 20U);
}

std::string format_exact_size(std::uint64_t bytes) {
  std::string text = format_size(bytes);
  if (parse_size(text) != bytes) text += " (" + std::to_string(bytes) + " bytes)";
  return text;
}

std::string_view to_string(LogLevel level) noexcept { return find_name(kLogLevels, level); }

std::string_view on_reboot_name(OnReboot on_reboot) noexcept {
  return find_name(kOnRebootModes, on_reboot);
}
std::string_view xen_mode_name(XenMode xen) noexcept { return find_name(kXenModes, xen); }

std::optional<std::uint32_t> parse_number(std::string_view text, std::uint32_t max) noexcept {
  const auto value = parse_integer<std::uint32_t>(text);
  return value && *value <= max ? value : std::nullopt;
}

bool is_trace_switch(std::string_view text) noexcept {
  if (text.empty() || (text.front() != '+' && text.front() != '-')) return false;
  for (const std::string_view name : kTraceSwitches) {
    if (text.substr(1) == name) return true;
  }
  return false;
}

}  // namespace vxs::config
