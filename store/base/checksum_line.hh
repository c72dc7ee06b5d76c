// The checksum of the small files that recovery depends on. It is a final line of the form
// "#crc32c=1a2b3c4d".
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace vxs {

inline constexpr std::size_t kChecksumLineBytes = 17;

/// Returns `contents`, which may be binary, followed by its checksum line.
[[nodiscard]] std::string with_checksum(std::string_view contents);

struct CheckedContents {
  enum class State : std::uint8_t {
    kIntact,
    kUnchecked,  ///< There is no checksum line: an administrator wrote the file.
    kCorrupt,
  };
  State state = State::kUnchecked;
  std::string contents;  ///< Excludes the checksum line.

  [[nodiscard]] bool is_verified() const noexcept { return state == State::kIntact; }
  [[nodiscard]] bool is_corrupt() const noexcept { return state == State::kCorrupt; }
};

/// The inverse of with_checksum(). Takes time proportional to the size of `bytes`.
[[nodiscard]] CheckedContents verify_checksum(std::string_view bytes);

}  // namespace vxs
