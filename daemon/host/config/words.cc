#include "daemon/host/config/words.hh"

#include <array>
#include <charconv>

#include "store/byte_size.hh"

namespace vxs::config {
namespace {

/// Of a KeepFree that has only the other one.
constexpr std::uint32_t kAnyShare = 100;
constexpr std::uint32_t kAnySize = ~std::uint32_t{0};

constexpr std::array<std::string_view, 5> kTraceSwitches{"obj", "io", "wrl", "acc", "tdb"};

template <typename T, std::size_t kCount>
using Words = std::array<std::pair<std::string_view, T>, kCount>;
using store::Durability;
constexpr Words<Durability, 4> kDurabilities{{{"memory", Durability::kMemory},
                                              {"process", Durability::kProcess},
                                              {"disk", Durability::kDisk},
                                              {"quorum", Durability::kQuorum}}};
constexpr Words<AfterReboot, 2> kAfterReboots{
    {{"reset", AfterReboot::kEmpty}, {"restore", AfterReboot::kKeep}}};
constexpr Words<XenMode, 3> kXenModes{
    {{"auto", XenMode::kAuto}, {"on", XenMode::kOn}, {"off", XenMode::kOff}}};
constexpr Words<LogLevel, 4> kLogLevels{{{"error", LogLevel::kError},
                                         {"warning", LogLevel::kWarning},
                                         {"info", LogLevel::kInfo},
                                         {"debug", LogLevel::kDebug}}};
constexpr Words<bool, 2> kOnOff{{{"on", true}, {"off", false}}};

template <typename T, std::size_t kCount>
std::optional<T> value_of(const Words<T, kCount>& words, std::string_view word) noexcept {
  for (const auto& [known, value] : words) {
    if (known == word) return value;
  }
  return std::nullopt;
}

template <typename T, std::size_t kCount>
std::string_view word_for(const Words<T, kCount>& words, T value) noexcept {
  for (const auto& [word, known] : words) {
    if (known == value) return word;
  }
  return "default";
}

}  // namespace

std::optional<store::Durability> durability_from_word(std::string_view word) noexcept {
  return value_of(kDurabilities, word);
}
std::optional<AfterReboot> after_reboot_from_word(std::string_view word) noexcept {
  return value_of(kAfterReboots, word);
}
std::optional<XenMode> xen_mode_from_word(std::string_view word) noexcept {
  return value_of(kXenModes, word);
}
std::optional<LogLevel> parse_log_level(std::string_view text) noexcept {
  return value_of(kLogLevels, text);
}
std::optional<bool> on_off_from_word(std::string_view word) noexcept {
  return value_of(kOnOff, word);
}

std::optional<store::KeepFree> keep_free_from_word(std::string_view words) {
  constexpr std::uint32_t kMaxPercent = 50;  // history resumes when twice keep-free is available
  store::KeepFree limit{.percent = kAnyShare, .mib = kAnySize};
  // The size may contain a space, so split off the percentage, which is first or last.
  std::string_view size = words;
  if (words.find('%') != std::string_view::npos) {
    const bool last = words.ends_with('%');
    const std::size_t space = last ? words.rfind(' ') : words.find(' ');
    std::string_view percentage = words;
    if (space != std::string_view::npos) {
      percentage = last ? words.substr(space + 1) : words.substr(0, space);
      size = last ? words.substr(0, space) : words.substr(space + 1);
    }
    if (!percentage.ends_with('%')) return std::nullopt;
    const auto percent = parse_number(percentage.substr(0, percentage.size() - 1), kMaxPercent);
    if (!percent) return std::nullopt;
    limit.percent = *percent;
    if (space == std::string_view::npos) return limit;
  }
  const auto bytes = store::parse_size(size);
  const auto mib = bytes ? round_up_to_mib(*bytes) : std::nullopt;
  if (!mib) return std::nullopt;
  limit.mib = *mib;
  return limit;
}

std::optional<std::uint32_t> round_up_to_mib(std::uint64_t bytes) noexcept {
  const std::uint64_t mib = bytes == 0 ? 0 : ((bytes - 1) >> 20U) + 1;
  if (mib >= kAnySize) return std::nullopt;
  return static_cast<std::uint32_t>(mib);
}

std::string keep_free_word(store::KeepFree keep) {
  std::string text;
  if (keep.percent != kAnyShare) text = std::to_string(keep.percent) + "%";
  if (keep.mib == kAnySize) return text;
  if (!text.empty()) text += ' ';
  return text + format_exact_size(std::uint64_t{keep.mib} << 20U);
}

std::optional<std::uint64_t> parse_daily_rate(std::string_view text) {
  if (text == "0") return 0;
  const std::size_t slash = text.find('/');
  if (slash == std::string_view::npos) return std::nullopt;
  constexpr Words<std::uint64_t, 2> kPeriodsPerDay{{{"day", 1}, {"hour", 24}}};
  const auto periods = value_of(kPeriodsPerDay, text.substr(slash + 1));
  const auto bytes = store::parse_size(text.substr(0, slash));
  if (!periods || !bytes || *bytes > kMaxConfiguredSize / *periods) return std::nullopt;
  return *bytes * *periods;
}

std::string format_exact_size(std::uint64_t bytes) {
  std::string text = store::format_size(bytes);
  if (store::parse_size(text) != bytes) text += " (" + std::to_string(bytes) + " bytes)";
  return text;
}

std::string_view to_string(LogLevel level) noexcept { return word_for(kLogLevels, level); }

std::string_view durability_word(store::Durability durability) noexcept {
  return word_for(kDurabilities, durability);
}
std::string_view after_reboot_word(AfterReboot after_reboot) noexcept {
  return word_for(kAfterReboots, after_reboot);
}
std::string_view xen_mode_word(XenMode xen) noexcept { return word_for(kXenModes, xen); }

std::optional<std::uint32_t> parse_number(std::string_view text, std::uint32_t max) noexcept {
  std::uint32_t value = 0;
  const char* end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, value, 10);
  if (error != std::errc{} || stop != end || value > max) return std::nullopt;
  return value;
}

bool is_trace_switch(std::string_view text) noexcept {
  if (text.empty() || (text.front() != '+' && text.front() != '-')) return false;
  for (const std::string_view name : kTraceSwitches) {
    if (text.substr(1) == name) return true;
  }
  return false;
}

}  // namespace vxs::config
