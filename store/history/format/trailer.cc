#include "store/history/format/trailer.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <cstddef>

#include "store/base/text.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kNameSeparator = ": ";

/// Indexed by TrailerKey.
constexpr auto kTrailerNames = std::to_array<std::string_view>({"Seq",
                                                                "After-Seq",
                                                                "Time",
                                                                "Domain",
                                                                "Incarnation",
                                                                "Connection",
                                                                "Started-By",
                                                                "Transaction",
                                                                "Base-Seq",
                                                                "Base-Used",
                                                                "Started",
                                                                "Rebased-To",
                                                                "Retry-Of",
                                                                "Outcome",
                                                                "Squashed",
                                                                "Aggregated",
                                                                "Record",
                                                                "Request",
                                                                "Step",
                                                                "Overwrote",
                                                                "Became-Directory",
                                                                "Conflicts-With",
                                                                "Domain-Event",
                                                                "Split",
                                                                "Marker",
                                                                "Gap",
                                                                "Missing-Changes",
                                                                "Reason",
                                                                "Boot"});
static_assert(kTrailerNames.size() == static_cast<std::size_t>(TrailerKey::kUnknown));

TrailerKey key_of(std::string_view name) noexcept {
  // This runs for every line of every commit that is indexed or read. Unrolled, the loop becomes a
  // few comparisons with constants.
#pragma GCC unroll 32
  for (std::size_t i = 0; i < kTrailerNames.size(); ++i) {
    if (name == kTrailerNames[i]) return static_cast<TrailerKey>(i);
  }
  return TrailerKey::kUnknown;
}

/// Returns true if the line starts with a name, which consists of letters and hyphens, and ": ".
bool is_trailer(std::string_view line) noexcept {
  const auto end = std::ranges::find_if_not(
      line, [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-'; });
  return end != line.begin() && std::string_view(end, line.end()).starts_with(kNameSeparator);
}

}  // namespace

std::string_view trailer_name(TrailerKey key) noexcept {
  assert(key != TrailerKey::kUnknown);
  return kTrailerNames[static_cast<std::size_t>(key)];
}

Trailer consume_trailer(std::string_view& lines) noexcept {
  const std::string_view line = consume_until(lines, '\n');
  const auto parts = split_once(line, kNameSeparator);
  if (!parts) return {.name = {}, .text = {}, .line = line};
  return {key_of(parts->first), parts->first, parts->second, line};
}

std::string_view trailer_lines(std::string_view message) noexcept {
  const auto parts = split_once(message, "\n\n");
  return parts ? parts->second : std::string_view();
}

std::string_view strict_trailer_lines(std::string_view message) noexcept {
  while (message.ends_with('\n')) message.remove_suffix(1);
  consume_until(message, '\n');
  std::string_view paragraph = message;
  bool is_valid = true;
  while (!message.empty()) {
    const std::string_view line = consume_until(message, '\n');
    if (line.empty()) paragraph = message;
    is_valid = line.empty() || (is_valid && is_trailer(line));
  }
  return is_valid ? paragraph : std::string_view();
}

std::string_view find_trailer(std::string_view message, TrailerKey key) noexcept {
  const std::string_view name = trailer_name(key);
  for (std::string_view lines = trailer_lines(message); !lines.empty();) {
    std::string_view line = consume_until(lines, '\n');
    if (consume_prefix(line, name) && consume_prefix(line, kNameSeparator)) return line;
  }
  return {};
}

void begin_trailer(std::string& out, TrailerKey key) {
  out += trailer_name(key);
  out += kNameSeparator;
}

void append_trailer(std::string& out, TrailerKey key, std::string_view text) {
  begin_trailer(out, key);
  out += text;
  out += '\n';
}

}  // namespace vxs::store
