// Turns errors and hints into text. Only this file and Error::text() spell the label of a hint.
//
// On a terminal, a hint has its own line. In a log or a field of a reply, it continues the line.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "store/base/result.hh"
#include "store/base/text.hh"

namespace vxs {

inline constexpr std::string_view kHintLabel = "hint: ";

/// Like Error::text(), for a log message or warning that is not returned as an Error.
[[nodiscard]] inline std::string hinted(std::string message, std::string hint) {
  return Error{.message = std::move(message), .hint = std::move(hint)}.text();
}

/// Returns the message and, on a second line, the hint. Does not escape them or end the last line.
[[nodiscard]] inline std::string error_lines(const Error& error) {
  if (error.hint.empty()) return error.message;
  return (error.message + '\n').append(kHintLabel).append(error.hint);
}

namespace detail {
inline constexpr std::array<std::pair<Error::Kind, std::string_view>, 5> kErrorKindTags{{
    {Error::Kind::kIo, "[io] "},
    {Error::Kind::kDamaged, "[damaged] "},
    {Error::Kind::kNotFound, "[not-found] "},
    {Error::Kind::kInvalid, "[invalid] "},
    {Error::Kind::kRejected, "[rejected] "},
}};
}  // namespace detail

/// Returns "[KIND] " and error_lines(), which both another process and a person can read. Omits the
/// errno value, which applies only to this process.
[[nodiscard]] inline std::string encode_error(const Error& error) {
  for (const auto& [kind, tag] : detail::kErrorKindTags) {
    if (kind == error.kind) return std::string(tag) + error_lines(error);
  }
  return error_lines(error);
}

/// The inverse of encode_error(). Text without a known kind gets the kind kIo.
[[nodiscard]] inline Error decode_error(std::string_view text) {
  Error error{.kind = Error::Kind::kIo, .message = {}};
  for (const auto& [kind, tag] : detail::kErrorKindTags) {
    if (!consume_prefix(text, tag)) continue;
    error.kind = kind;
    break;
  }
  const std::string separator = '\n' + std::string(kHintLabel);
  const std::size_t end = text.rfind(separator);
  error.message = text.substr(0, end);
  if (end != std::string_view::npos) error.hint = text.substr(end + separator.size());
  return error;
}

/// Returns `error` with another kind. It keeps its code, message and hint.
[[nodiscard]] inline tl::unexpected<Error> with_kind(Error::Kind kind, Error error) {
  error.kind = kind;
  return tl::unexpected(std::move(error));
}

}  // namespace vxs
