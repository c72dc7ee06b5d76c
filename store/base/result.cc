#include "store/base/result.hh"

#include <system_error>

namespace vxs {

std::string Error::text() const { return hint.empty() ? message : message + ". hint: " + hint; }

tl::unexpected<Error> os_error(std::string_view what, int code) {
  return io_error(std::string(what).append(": ") + std::generic_category().message(code), code);
}

tl::unexpected<Error> os_error(std::string_view action, std::string_view path, int code) {
  return os_error(std::string(action).append(" ").append(path), code);
}

tl::unexpected<Error> io_error(std::string message, int code) {
  return tl::unexpected(Error{Error::Kind::kIo, code, std::move(message)});
}

tl::unexpected<Error> damaged(std::string message) {
  return tl::unexpected(Error{Error::Kind::kDamaged, 0, std::move(message)});
}

tl::unexpected<Error> not_found(std::string message) {
  return tl::unexpected(Error{Error::Kind::kNotFound, 0, std::move(message)});
}

tl::unexpected<Error> invalid(std::string message) {
  return tl::unexpected(Error{Error::Kind::kInvalid, 0, std::move(message)});
}

tl::unexpected<Error> rejected(std::string message) {
  return tl::unexpected(Error{Error::Kind::kRejected, 0, std::move(message)});
}

tl::unexpected<Error> damaged(std::string message, std::string hint) {
  return with_hint(damaged(std::move(message)), std::move(hint));
}

tl::unexpected<Error> not_found(std::string message, std::string hint) {
  return with_hint(not_found(std::move(message)), std::move(hint));
}

tl::unexpected<Error> invalid(std::string message, std::string hint) {
  return with_hint(invalid(std::move(message)), std::move(hint));
}

tl::unexpected<Error> rejected(std::string message, std::string hint) {
  return with_hint(rejected(std::move(message)), std::move(hint));
}

tl::unexpected<Error> with_hint(Error error, std::string hint) {
  error.hint = std::move(hint);
  return tl::unexpected(std::move(error));
}

tl::unexpected<Error> with_hint(tl::unexpected<Error> error, std::string hint) {
  return with_hint(std::move(error).value(), std::move(hint));
}

tl::unexpected<Error> with_context(std::string_view what, Error error) {
  error.message = std::string(what) + ": " + error.message;
  return tl::unexpected(std::move(error));
}

}  // namespace vxs
