#include "store/migration/stream/watch_layout.hh"

#include <algorithm>

#include "store/migration/stream/layout.hh"

namespace vxs::store::migration::stream {
namespace {

constexpr std::size_t kSpecifiedOffset = 12;
constexpr std::size_t kWithoutDepthOffset = 8;
constexpr std::size_t kUnpaddedOffset = 10;
/// Offset of the two padding bytes that follow the depth in the specified layout.
constexpr std::size_t kPadOffset = 10;

bool all_zero(std::string_view bytes) noexcept {
  return std::all_of(bytes.begin(), bytes.end(), [](char c) { return c == '\0'; });
}

}  // namespace

std::optional<WatchStrings> watch_strings_at(std::string_view body, std::size_t offset,
                                             std::uint16_t path_length,
                                             std::uint16_t token_length) {
  const std::size_t end = offset + path_length + token_length;
  if (path_length < 1 || token_length < 1 || end > body.size()) return std::nullopt;
  WatchStrings found;
  found.path = body.substr(offset, path_length);
  found.token = body.substr(offset + path_length, token_length);
  if (found.path.find('\0') != found.path.size() - 1) return std::nullopt;
  if (found.token.find('\0') != found.token.size() - 1) return std::nullopt;
  found.path.remove_suffix(1);
  found.token.remove_suffix(1);
  found.body_bytes = body.size();
  return found;
}

std::optional<WatchStrings> find_watch_strings(std::string_view body, std::uint16_t path_length,
                                               std::uint16_t token_length) {
  if (body.size() < kSpecifiedOffset || path_length < 2) return std::nullopt;
  const auto try_layout = [&](std::size_t offset,
                              WatchLayout layout) -> std::optional<WatchStrings> {
    const std::size_t end = offset + path_length + token_length;
    std::size_t record_end = body.size();
    if (layout == WatchLayout::kWithoutDepth) record_end = std::min(record_end, padded(end));
    if (end > record_end || !all_zero(body.substr(end, record_end - end))) return std::nullopt;
    auto found = watch_strings_at(body, offset, path_length, token_length);
    if (!found) return std::nullopt;
    found->layout = layout;
    found->body_bytes = record_end;
    return found;
  };
  if (all_zero(body.substr(kPadOffset, kSpecifiedOffset - kPadOffset))) {
    if (auto found = try_layout(kSpecifiedOffset, WatchLayout::kSpecified)) return found;
  }
  if (auto found = try_layout(kWithoutDepthOffset, WatchLayout::kWithoutDepth)) return found;
  if (auto found = try_layout(kUnpaddedOffset, WatchLayout::kUnpadded)) return found;
  return watch_strings_at(body, kSpecifiedOffset, path_length, token_length);
}

}  // namespace vxs::store::migration::stream
