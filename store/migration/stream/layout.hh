// Format constants shared by the stream reader and writer. Internal to store/migration/stream/*.cc.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace vxs::store::migration::stream {

inline constexpr std::string_view kIdent = "xenstore";
/// Flag in the `fields` word of a connection record: the domain's unique ID follows.
inline constexpr std::uint16_t kHasUniqueId = 1;
/// Flag of a permission entry: the entry refers to a domain that no longer exists.
inline constexpr std::uint8_t kStale = 1;

/// Rounds `size` up to a multiple of 8, the alignment of records and their parts.
[[nodiscard]] constexpr std::size_t padded(std::size_t size) noexcept {
  return (size + 7) & ~std::size_t{7};
}

}  // namespace vxs::store::migration::stream
