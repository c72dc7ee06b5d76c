// Detects which of three layouts a WATCH_DATA_EXTENDED record uses (conformance H11). All functions
// are pure.
//
// Xen's specification places 12 bytes before the path: the connection ID, the path and token
// lengths, the depth and two zero bytes. C xenstored 4.22 writes only the first 8 of them, omitting
// the depth, but expects the path at offset 10 when reading. No field identifies the layout, so it
// is inferred from the strings.
//
// A layout matches if its offset holds a non-empty path of the declared length, followed
// by a token of the declared length and only zeros up to the end of the record. The specified
// layout also requires the two bytes before the path to be zero.
//
// A record cannot match two layouts. The offsets differ by 2 or 4 bytes. If the path is longer than
// that difference, its terminating NUL in one layout falls inside the path in the other layout. A
// shorter path would require a zero byte where the other layout has the first byte of its path.
//
// If no layout matches, the specified layout is tried again without checking the two zero bytes,
// because the specification requires readers to ignore them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "store/migration/stream/records.hh"

namespace vxs::store::migration::stream {

struct WatchStrings {
  WatchLayout layout = WatchLayout::kSpecified;
  std::string_view path;
  std::string_view token;
  /// The number of body bytes that really belong to the record. C xenstored 4.22 includes the 4
  /// omitted bytes in the record length, so after padding the declared length can extend up to 8
  /// bytes into the next record.
  std::size_t body_bytes = 0;
};

/// Detects the layout of `body` and returns its strings, or nullopt if no layout matches. The
/// lengths are those declared in the record and include the terminating NULs.
[[nodiscard]] std::optional<WatchStrings> find_watch_strings(std::string_view body,
                                                             std::uint16_t path_length,
                                                             std::uint16_t token_length);

/// Returns the path and the token at `offset`, or nullopt unless both are NUL-terminated
/// strings of exactly the given lengths.
[[nodiscard]] std::optional<WatchStrings> watch_strings_at(std::string_view body,
                                                           std::size_t offset,
                                                           std::uint16_t path_length,
                                                           std::uint16_t token_length);

}  // namespace vxs::store::migration::stream
