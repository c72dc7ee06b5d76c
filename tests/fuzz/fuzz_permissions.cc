// Fuzzes the permission list parser. The input is the part of a SET_PERMS payload after the path.
#include <algorithm>
#include <string>
#include <string_view>

#include "protocol/arguments.hh"
#include "protocol/permissions.hh"
#include "tests/fuzz/check.hh"

namespace {

/// A reference parser for the domid of a valid entry. Values above 65535 saturate at 65536.
unsigned reference_domid(std::string_view entry) {
  std::string_view digits = entry.substr(1);
  const bool is_hex = digits.starts_with("0x") || digits.starts_with("0X");
  if (is_hex) digits.remove_prefix(2);
  unsigned value = 0;
  for (const char c : digits) {
    const int lower = c >= 'A' && c <= 'F' ? c - 'A' + 'a' : c;
    const int digit = lower >= 'a' ? lower - 'a' + 10 : lower - '0';
    value = std::min(65536U, value * (is_hex ? 16U : 10U) + static_cast<unsigned>(digit));
  }
  return value;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using vxs::fuzz::check;
  using namespace vxs::protocol;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const auto entries = parse_perm_entries(text);
  if (!entries) {
    check(entries.error() == ErrorCode::kInval, "the error must be EINVAL");
    return 0;
  }
  check(!entries->empty(), "the list must have an owner");
  check(entries->size() == count_strings(text), "there must be one entry per string");
  check(entries->front().domid != vxs::kDomIdAny, "the owner must not be kDomIdAny");
  std::string_view rest = text;
  for (const PermEntry& entry : *entries) {
    const auto split = split_first(rest);
    check(split.has_value() && !split->first.empty(),
          "each entry must come from a non-empty string");
    check(entry.domid == reference_domid(split->first), "the domid must match the input");
    check(access_letter(entry.access) == split->first.front(),
          "the access letter must match the input");
    rest = split->rest;
    check(entry.incarnation == 0, "the parser must not set an incarnation");
    check(access_from_letter(access_letter(entry.access)) == entry.access,
          "access letters must round-trip");
  }
  std::string printed;
  append_perm_entries(*entries, printed);
  check(parse_perm_entries(printed) == *entries, "the list must round-trip");
  std::string reprinted;
  append_perm_entries(*parse_perm_entries(printed), reprinted);
  check(reprinted == printed, "the printed form must be canonical");
  return 0;
}
