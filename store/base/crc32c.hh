// CRC32C (Castagnoli, RFC 3720) for the journal and checkpoints, and the CRC32 that Git uses.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace vxs {

/// Extends `crc` with `size` bytes; pass 0 to start a new checksum. crc32c(crc32c(0, a), b) is the
/// checksum of the concatenation of a and b. Uses the CPU's crc32 instruction if available.
[[nodiscard]] std::uint32_t crc32c(std::uint32_t crc, const void* data, std::size_t size) noexcept;

[[nodiscard]] inline std::uint32_t crc32c(std::uint32_t crc, std::string_view data) noexcept {
  return crc32c(crc, data.data(), data.size());
}

/// Table-driven implementation of crc32c() for any CPU. Exposed so that tests can compare the two.
[[nodiscard]] std::uint32_t crc32c_portable(std::uint32_t crc, const void* data,
                                            std::size_t size) noexcept;

/// Returns the zlib-compatible CRC32, which a Git pack index stores for each entry. Used instead of
/// zlib because most entries are short, and zlib processes short inputs mostly byte by byte.
[[nodiscard]] std::uint32_t crc32_ieee(std::string_view data) noexcept;

}  // namespace vxs
