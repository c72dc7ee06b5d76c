#include "store/base/result.hh"

#include <system_error>

namespace vxs {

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

}  // namespace vxs
