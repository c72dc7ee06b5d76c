#include "tools/vxs/web/access.hh"

#include <strings.h>
#include <sys/random.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>

namespace vxs::web {
namespace {

bool equals_ignore_case(std::string_view a, std::string_view b) {
  return a.size() == b.size() && ::strncasecmp(a.data(), b.data(), a.size()) == 0;
}

/// Whether a Host header is a loopback name with an optional port: "localhost:8642", "127.0.0.1" or
/// "[::1]:8642".
bool is_loopback(std::string_view host) {
  constexpr std::array<std::string_view, 3> kNames{"localhost", "127.0.0.1", "[::1]"};
  return std::ranges::any_of(kNames, [&](std::string_view name) {
    if (!equals_ignore_case(host.substr(0, name.size()), name)) return false;
    const std::string_view port = host.substr(name.size());
    return port.empty() ||
           (port.starts_with(':') && port.find_first_not_of("0123456789", 1) == port.npos);
  });
}

/// Compares in constant time, so that timing does not reveal the position of a mismatch.
bool constant_time_equals(std::string_view a, std::string_view b) {
  if (a.size() != b.size()) return false;
  unsigned char difference = 0;
  for (std::size_t i = 0; i < a.size(); ++i) {
    difference = static_cast<unsigned char>(difference | (a[i] ^ b[i]));
  }
  return difference == 0;
}

}  // namespace

std::optional<AccessError> check_access(const RequestInfo& request) {
  if (!request.is_read_only)
    return AccessError{405,
                       "method not allowed: the web UI is read-only and accepts only GET and HEAD"};
  if (!is_loopback(request.host)) {
    return AccessError{
        421, "invalid Host header: open the http://localhost:PORT/ URL that 'vxs web' printed"};
  }
  const bool fetch_site_allowed =
      request.site.empty() || request.site == "same-origin" || request.site == "none";
  const bool origin_allowed =
      request.origin.empty() ||
      equals_ignore_case(request.origin, "http://" + std::string(request.host));
  if (!fetch_site_allowed || !origin_allowed) {
    return AccessError{403, "cross-origin request denied: enter the URL in the address bar"};
  }
  return std::nullopt;
}

bool has_token(std::string_view authorization, std::string_view token) {
  constexpr std::string_view kBearer = "Bearer ";
  return authorization.starts_with(kBearer) &&
         constant_time_equals(authorization.substr(kBearer.size()), token);
}

std::string make_token() {
  std::array<unsigned char, 16> bytes{};
  if (::getrandom(bytes.data(), bytes.size(), 0) != static_cast<ssize_t>(bytes.size())) {
    throw std::system_error(errno, std::generic_category(), "getrandom");
  }
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string token;
  for (const unsigned char byte : bytes) {
    token += kDigits[byte >> 4];
    token += kDigits[byte & 15];
  }
  return token;
}

}  // namespace vxs::web
