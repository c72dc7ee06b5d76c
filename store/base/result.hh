// The result type for operations that can fail, and VXS_TRY, which returns an error to the caller.
//
// Most functions return Result<T>, whose error carries a message for the administrator. Code that
// only needs an error code, such as the request path with its protocol::ErrorCode, names that type
// as the second argument.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include <tl/expected.hpp>

namespace vxs {

struct Error {
  enum class Kind : std::uint8_t {
    kIo,        ///< A system call failed, or a file or service is inaccessible.
    kDamaged,   ///< Stored data is corrupt.
    kNotFound,  ///< The requested revision, path or object does not exist.
    kInvalid,   ///< An argument is malformed or ambiguous.
    kRejected,  ///< The operation is not possible in the current state.
  };
  Kind kind = Kind::kIo;
  int code = 0;  ///< The errno value of the failed system call, or 0.
  /// Has no trailing newline. It may quote untrusted input, so escape it before printing it.
  std::string message;
  /// What the user can do next, or empty. The same rules apply as for `message`.
  std::string hint = {};

  /// Returns the message and the hint as one line, for logs and other places that hold only text.
  [[nodiscard]] std::string text() const;
};

template <typename T, typename E = Error>
using Result = tl::expected<T, E>;

/// Returns a kIo error with the message "<what>: <strerror(code)>".
[[nodiscard]] tl::unexpected<Error> os_error(std::string_view what, int code);
/// Returns a kIo error with the message "<action> <path>: <strerror(code)>".
[[nodiscard]] tl::unexpected<Error> os_error(std::string_view action, std::string_view path,
                                             int code);

// Each of these returns an error of the kind that it is named after.
[[nodiscard]] tl::unexpected<Error> io_error(std::string message, int code = 0);
[[nodiscard]] tl::unexpected<Error> damaged(std::string message);
[[nodiscard]] tl::unexpected<Error> not_found(std::string message);
[[nodiscard]] tl::unexpected<Error> invalid(std::string message);
[[nodiscard]] tl::unexpected<Error> rejected(std::string message);
[[nodiscard]] tl::unexpected<Error> damaged(std::string message, std::string hint);
[[nodiscard]] tl::unexpected<Error> not_found(std::string message, std::string hint);
[[nodiscard]] tl::unexpected<Error> invalid(std::string message, std::string hint);
[[nodiscard]] tl::unexpected<Error> rejected(std::string message, std::string hint);

/// Returns `error` with its hint replaced.
[[nodiscard]] tl::unexpected<Error> with_hint(Error error, std::string hint);
[[nodiscard]] tl::unexpected<Error> with_hint(tl::unexpected<Error> error, std::string hint);
/// Returns `error` with the message "<what>: <message>". It keeps its kind, code and hint.
[[nodiscard]] tl::unexpected<Error> with_context(std::string_view what, Error error);

namespace detail {
template <typename R>
decltype(auto) value_of(R&& result) {
  if constexpr (!std::is_void_v<typename std::remove_reference_t<R>::value_type>) {
    return *std::forward<R>(result);
  }
}
}  // namespace detail

}  // namespace vxs

/// Evaluates to the value of a Result, or returns its error from the enclosing function:
///
///     VXS_TRY(file.sync());
///     const std::uint64_t size = VXS_TRY(file.size());
///
/// Do not use it inside a braced list or among other arguments: compilers may skip the destructors
/// of the values built before it. A lambda that uses it needs an explicit return type.
#define VXS_TRY(...)                                                                         \
  __extension__({                                                                            \
    auto&& vxs_try_result = (__VA_ARGS__);                                                   \
    if (!vxs_try_result) [[unlikely]] {                                                      \
      return tl::unexpected(std::forward<decltype(vxs_try_result)>(vxs_try_result).error()); \
    }                                                                                        \
    ::vxs::detail::value_of(std::forward<decltype(vxs_try_result)>(vxs_try_result));         \
  })
