// Splits request payloads into arguments and parses numeric arguments (conformance B0.7, B6, B9,
// B14, B18, L17). All functions are pure. Returned strings are views into the payload.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "protocol/error.hh"
#include "protocol/ids.hh"

#include <tl/expected.hpp>

namespace vxs::protocol {

/// Parses a payload that consists of a single NUL-terminated argument (B0.7). Returns the argument
/// without the NUL; it may be empty ("\0" is one empty argument). Errors: kInval if the payload is
/// empty, does not end with a NUL or contains another NUL.
[[nodiscard]] tl::expected<std::string_view, ErrorCode> one_argument(
    std::string_view payload) noexcept;

/// The first string of a payload and the bytes after its NUL, as used by WRITE and SET_PERMS.
struct SplitPayload {
  std::string_view first;
  std::string_view rest;
};

/// Splits `payload` at the first NUL (B2, B8.1). Errors: kInval if it contains no NUL.
[[nodiscard]] tl::expected<SplitPayload, ErrorCode> split_first(std::string_view payload) noexcept;

/// Returns the number of NUL-terminated strings in `payload`. Bytes after the last NUL do not count
/// as a string (B0.7).
[[nodiscard]] std::size_t count_strings(std::string_view payload) noexcept;

/// Stores up to out.size() leading strings of `payload` in `out`. Returns the total number of
/// strings in the payload, as count_strings() does.
std::size_t split_strings(std::string_view payload, std::span<std::string_view> out) noexcept;

/// The first N strings of a payload. `count` is the total number of strings and may exceed N, so
/// that each handler can apply its own rule: `count == 2` if extra arguments are an error
/// (DIRECTORY_PART, WATCH, UNWATCH, SET_TARGET, SET_FEATURE), `count >= 3` if they are ignored
/// (INTRODUCE, L17). Bytes after the last NUL are ignored.
template <std::size_t N>
struct Strings {
  std::array<std::string_view, N> items;
  std::size_t count = 0;
};
template <std::size_t N>
[[nodiscard]] Strings<N> split_strings(std::string_view payload) noexcept {
  Strings<N> result;
  result.count = split_strings(payload, result.items);
  return result;
}

/// Parses an unsigned decimal number. Leading zeros are allowed. Errors: kInval if `text` is empty,
/// contains a non-digit or exceeds `max`.
[[nodiscard]] tl::expected<std::uint64_t, ErrorCode> parse_decimal(std::string_view text,
                                                                   std::uint64_t max) noexcept;

/// Selects how parse_domid() treats an empty argument.
enum class EmptyDomId : std::uint8_t {
  kReject,
  /// Treat it as domain 0, as GET_DOMAIN_PATH and GET_FEATURE do (B18, B19).
  kIsZero,
};

/// Parses a decimal domid in the range 0..65535. Leading zeros are allowed (B14, B18, L18). Errors:
/// kInval for any other input.
[[nodiscard]] tl::expected<DomId, ErrorCode> parse_domid(std::string_view text,
                                                         EmptyDomId empty) noexcept;

/// Parses a number like atoi(): optional white space, an optional sign, then digits. Trailing
/// characters are ignored. Returns 0 if there are no digits, and saturates on overflow.
[[nodiscard]] std::int64_t parse_lenient(std::string_view text) noexcept;

/// Parses the byte offset of DIRECTORY_PART with parse_lenient() (B6). A negative offset becomes
/// the maximum value, so that it is past the end of every list, as in C xenstored.
[[nodiscard]] std::uint64_t parse_part_offset(std::string_view text) noexcept;

/// The maximum watch depth. Larger values are clamped to it.
inline constexpr std::uint32_t kMaxWatchDepth = ~std::uint32_t{0} - 1;

/// Parses the depth argument of WATCH with parse_lenient() (B9). Errors: kInval if it is negative.
[[nodiscard]] tl::expected<std::uint32_t, ErrorCode> parse_watch_depth(
    std::string_view text) noexcept;

}  // namespace vxs::protocol
