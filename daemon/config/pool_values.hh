// The syntax of a pool's names and addresses, which its settings and its keys in etcd share.
#pragma once

#include <string>
#include <string_view>

#include "store/base/result.hh"

namespace vxs::config {

/// Returns whether `text` is a valid host or store name: 1 to 64 letters, digits, '-', '_' or '.',
/// not starting with '-' or '.'. Names are restricted because they appear in etcd keys and in shell
/// commands.
[[nodiscard]] bool is_valid_name(std::string_view text) noexcept;

/// Describes the valid names, for error messages.
inline constexpr std::string_view kNameSyntax =
    "1 to 64 letters, digits, '-', '_' or '.', not starting with '-' or '.'";

/// Parses HOST or HOST:PORT, with an IPv6 address in brackets. Returns "HOST:PORT", in which the
/// port defaults to 2390.
[[nodiscard]] Result<std::string> parse_address(std::string_view text);

struct EtcdUrl {
  std::string target;  ///< "host:port"
  bool tls = false;
  friend bool operator==(const EtcdUrl&, const EtcdUrl&) = default;
};

/// Parses "https://HOST:PORT". Accepts http:// only for loopback, unless `insecure` is set.
[[nodiscard]] Result<EtcdUrl> parse_etcd_url(std::string_view url, bool insecure);
[[nodiscard]] std::string format_etcd_url(const EtcdUrl& url);
/// Returns whether "host:port" can be reached only from this host.
[[nodiscard]] bool is_loopback(std::string_view target);

/// Fails if only one of the paths of a client certificate and its key is empty.
[[nodiscard]] Result<void> check_key_paths(std::string_view cert, std::string_view key);

}  // namespace vxs::config
