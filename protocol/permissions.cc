#include "protocol/permissions.hh"

#include <array>
#include <charconv>
#include <limits>

#include "protocol/arguments.hh"

namespace vxs::protocol {

namespace {

/// Parses all of `text` as a domid in the range 0..65535: either decimal without leading zeros, or
/// hexadecimal with a 0x or 0X prefix (B8.3).
tl::expected<DomId, ErrorCode> parse_perm_domid(std::string_view text) noexcept {
  if (!text.starts_with("0x") && !text.starts_with("0X")) {
    const bool looks_octal = text.size() > 1 && text.front() == '0';
    if (looks_octal) return tl::unexpected(ErrorCode::kInval);
    return parse_domid(text, EmptyDomId::kReject);
  }
  text.remove_prefix(2);
  DomId value = 0;
  const char* const end = text.data() + text.size();
  const auto [parsed_end, error] = std::from_chars(text.data(), end, value, 16);
  if (error != std::errc{} || parsed_end != end) return tl::unexpected(ErrorCode::kInval);
  return value;
}

tl::expected<PermEntry, ErrorCode> parse_entry(std::string_view text) noexcept {
  if (text.empty()) return tl::unexpected(ErrorCode::kInval);
  const std::optional<Access> access = access_from_letter(text.front());
  if (!access) return tl::unexpected(ErrorCode::kInval);
  return parse_perm_domid(text.substr(1)).map([&](DomId domid) {
    return PermEntry{.domid = domid, .access = *access, .incarnation = 0};
  });
}

}  // namespace

char access_letter(Access access) noexcept {
  constexpr std::array<char, 4> kLetters{'n', 'r', 'w', 'b'};
  return kLetters[static_cast<std::size_t>(access) & 3U];
}

std::optional<Access> access_from_letter(char letter) noexcept {
  switch (letter) {
    case 'n':
      return Access::kNone;
    case 'r':
      return Access::kRead;
    case 'w':
      return Access::kWrite;
    case 'b':
      return Access::kBoth;
    default:
      return std::nullopt;
  }
}

tl::expected<std::vector<PermEntry>, ErrorCode> parse_perm_entries(std::string_view text) {
  std::vector<PermEntry> entries;
  entries.reserve(count_strings(text));
  for (auto split = split_first(text); split; split = split_first(split->rest)) {
    const auto entry = parse_entry(split->first);
    if (!entry) return tl::unexpected(entry.error());
    entries.push_back(*entry);
  }
  if (entries.empty() || entries.front().domid == kDomIdAny)
    return tl::unexpected(ErrorCode::kInval);
  return entries;
}

void append_perm_entries(std::span<const PermEntry> entries, std::string& out) {
  for (const PermEntry& entry : entries) {
    std::array<char, std::numeric_limits<DomId>::digits10 + 1> digits;
    const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), entry.domid).ptr;
    out += access_letter(entry.access);
    out.append(digits.data(), end);
    out += '\0';
  }
}

}  // namespace vxs::protocol
