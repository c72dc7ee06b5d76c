// A simple reference implementation of the path rules (C1 to C5 in docs/internals/conformance.md),
// used to verify the optimised implementation in protocol/path.cc.
#pragma once

#include <string>
#include <string_view>

#include "protocol/path.hh"

namespace vxs::protocol {

/// Returns the length of a leading "/local/domain/<1 to 5 digits>/", or 0 if there is none.
inline std::size_t reference_domain_prefix_length(std::string_view path) {
  const std::string_view base = "/local/domain/";
  if (path.substr(0, base.size()) != base) return 0;
  const std::size_t slash = path.find('/', base.size());
  if (slash == std::string_view::npos) return 0;
  const std::string_view domid = path.substr(base.size(), slash - base.size());
  const bool is_number = domid.find_first_not_of("0123456789") == std::string_view::npos;
  return is_number && !domid.empty() && domid.size() <= 5 ? slash + 1 : 0;
}

/// Returns true if canonicalize_path() should accept `raw`.
inline bool reference_is_valid_path(std::string_view raw, const PathContext& context) {
  if (raw.empty()) return false;
  if (raw.front() == '@' && !context.allow_special) return false;
  for (const char c : raw) {
    const bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    const bool is_digit = c >= '0' && c <= '9';
    if (!is_letter && !is_digit && c != '-' && c != '/' && c != '_' && c != '@') return false;
  }
  if (raw.find("//") != std::string_view::npos) return false;
  if (raw != "/" && raw.back() == '/') return false;
  std::string absolute(raw);
  if (raw.front() != '/' && raw.front() != '@') {
    absolute = "/local/domain/" + std::to_string(context.base_domid) + "/" + absolute;
  }
  if (context.is_privileged) return absolute.size() <= 3072;
  return absolute.size() - reference_domain_prefix_length(absolute) <= context.guest_limit;
}

}  // namespace vxs::protocol
