#include "daemon/config/pool_values.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::config {
namespace {

constexpr std::uint16_t kDefaultMemberPort = 2390;

bool is_host_name_character(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
         c == '_' || c == '.';
}

bool is_network_host(std::string_view host) {
  const bool is_ipv6 = host.starts_with('[') && host.ends_with(']');
  if (is_ipv6) host = host.substr(1, host.size() - 2);
  return !host.empty() && host.size() <= 253 && std::ranges::all_of(host, [is_ipv6](char c) {
    return is_host_name_character(c) || (is_ipv6 && c == ':');
  });
}

}  // namespace

bool is_valid_name(std::string_view text) noexcept {
  return !text.empty() && text.size() <= 64 && text.front() != '.' && text.front() != '-' &&
         std::ranges::all_of(text, is_host_name_character);
}

Result<std::string> parse_address(std::string_view text) {
  if (is_network_host(text)) return fmt::format("{}:{}", text, kDefaultMemberPort);
  const std::size_t colon = text.rfind(':');
  if (colon != std::string_view::npos && is_network_host(text.substr(0, colon)) &&
      parse_integer<std::uint16_t>(text.substr(colon + 1)).value_or(0) != 0) {
    return std::string(text);
  }
  return invalid(fmt::format(
      "invalid address '{}': expected HOST or HOST:PORT, with an IPv6 address in brackets",
      protocol::escaped(text)));
}

std::string format_etcd_url(const EtcdUrl& url) {
  return (url.tls ? "https://" : "http://") + url.target;
}

bool is_loopback(std::string_view target) {
  const bool is_numeric = target.find_first_not_of("0123456789.:") == std::string_view::npos;
  return (is_numeric && target.starts_with("127.")) || target.starts_with("localhost:") ||
         target.starts_with("[::1]:");
}

Result<EtcdUrl> parse_etcd_url(std::string_view url, bool insecure) {
  std::string_view rest = url;
  const bool tls = consume_prefix(rest, "https://");
  if (!tls && !consume_prefix(rest, "http://")) {
    return invalid(
        fmt::format("invalid etcd URL '{}': expected https:// or http:// at the start", url));
  }
  std::string target(rest);
  while (target.ends_with('/')) target.pop_back();
  if (target.empty() || target.find_first_of("/ \r\n") != std::string::npos) {
    return invalid(fmt::format("invalid etcd URL '{}': expected https://HOST:PORT", url));
  }
  if (target.find(':') == std::string::npos || target.ends_with(']')) target += ":2379";
  if (!tls && !insecure && !is_loopback(target)) {
    return invalid(
        fmt::format("refusing unencrypted connection to {}: use https, or set insecure = true "
                    "(--insecure) on a trusted network",
                    url));
  }
  return EtcdUrl{std::move(target), tls};
}

Result<void> check_key_paths(std::string_view cert, std::string_view key) {
  if (cert.empty() != key.empty()) return invalid("cert and key must be set together");
  return {};
}

}  // namespace vxs::config
