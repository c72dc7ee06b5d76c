// The error and result types of the history reader.
#pragma once

#include <cstdint>
#include <string>

#include <tl/expected.hpp>

namespace vxs::store::reader {

struct ReadError {
  enum class Kind : std::uint8_t {
    kNotFound,    ///< The revision, path or object does not exist.
    kUsage,       ///< The argument is malformed or ambiguous.
    kUnreadable,  ///< A file or object is missing, corrupt or inaccessible.
    kRefused,     ///< A precondition does not hold, so the operation was not attempted.
  } kind = Kind::kUnreadable;
  /// Human-readable description. It may quote input, so escape it before printing to a terminal.
  std::string message;
};

template <typename T>
using ReadResult = tl::expected<T, ReadError>;

[[nodiscard]] inline tl::unexpected<ReadError> read_error(ReadError::Kind kind,
                                                          std::string message) {
  return tl::make_unexpected(ReadError{kind, std::move(message)});
}
[[nodiscard]] inline tl::unexpected<ReadError> not_found(std::string message) {
  return read_error(ReadError::Kind::kNotFound, std::move(message));
}
[[nodiscard]] inline tl::unexpected<ReadError> bad_request(std::string message) {
  return read_error(ReadError::Kind::kUsage, std::move(message));
}
[[nodiscard]] inline tl::unexpected<ReadError> unreadable(std::string message) {
  return read_error(ReadError::Kind::kUnreadable, std::move(message));
}
[[nodiscard]] inline tl::unexpected<ReadError> refused(std::string message) {
  return read_error(ReadError::Kind::kRefused, std::move(message));
}

}  // namespace vxs::store::reader
