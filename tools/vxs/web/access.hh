// Access control for the web UI. Listening locally is not sufficient: other websites open in the
// administrator's browser can send requests to a local address, and other local programs can
// connect to a TCP port.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace vxs::web {

/// The parts of an HTTP request that access control uses. A missing header is an empty string. The
/// views must not outlive the request.
struct RequestInfo {
  bool is_read_only = false;  ///< The method is GET or HEAD.
  std::string_view host;      ///< Host
  std::string_view site;      ///< Sec-Fetch-Site
  std::string_view origin;    ///< Origin
};

struct AccessError {
  int status = 0;  ///< HTTP status code.
  const char* message = "";
};

/// Applies the checks that every request must pass, and returns nullopt if the request is allowed.
/// The method must be read-only, the Host header must be a loopback name (to prevent DNS
/// rebinding), and the request must not be cross-origin.
[[nodiscard]] std::optional<AccessError> check_access(const RequestInfo& request);

/// Whether an Authorization header contains the bearer token. The token is required for every
/// request that returns data about the host.
[[nodiscard]] bool has_token(std::string_view authorization, std::string_view token);

/// Returns 128 cryptographically random bits as 32 hexadecimal digits. Throws std::system_error if
/// getrandom() fails.
[[nodiscard]] std::string make_token();

}  // namespace vxs::web
