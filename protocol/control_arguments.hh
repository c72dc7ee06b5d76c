// Parses the payload of a CONTROL request, `command\0argument\0...` (conformance H1).
#pragma once

#include <array>
#include <cstddef>
#include <span>
#include <string_view>

#include "protocol/error.hh"

#include <tl/expected.hpp>

namespace vxs::protocol {

/// The maximum number of arguments after the command. The longest known request, `live-update -s`
/// with all its options, has 6.
inline constexpr std::size_t kMaxControlArguments = 16;

/// A parsed CONTROL request. Its strings are views into the payload.
class ControlArguments {
 public:
  /// Bytes after the last NUL are ignored (B0.7). Errors: kInval if the payload has no NUL, the
  /// command is empty, or there are more than kMaxControlArguments arguments.
  [[nodiscard]] static tl::expected<ControlArguments, ErrorCode> parse(
      std::string_view payload) noexcept;

  /// The command name. It is never empty, but the caller must check that the command exists.
  [[nodiscard]] std::string_view command() const noexcept { return strings_[0]; }
  /// The arguments after the command. An argument may be an empty string.
  [[nodiscard]] std::span<const std::string_view> arguments() const noexcept {
    return std::span(strings_).subspan(1, count_ - 1);
  }

 private:
  ControlArguments() = default;

  std::array<std::string_view, kMaxControlArguments + 1> strings_;
  std::size_t count_ = 0;  // includes the command, so at least 1
};

}  // namespace vxs::protocol
