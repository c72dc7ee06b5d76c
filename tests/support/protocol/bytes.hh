// A helper for string literals that contain NUL bytes.
#pragma once

#include <string_view>

namespace vxs::protocol {

/// Returns the literal without its implicit terminator. For example, bytes("a\0") has length 2.
template <std::size_t N>
constexpr std::string_view bytes(const char (&literal)[N]) {
  return {literal, N - 1};
}

}  // namespace vxs::protocol
