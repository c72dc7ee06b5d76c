#include "store/history/format/pin_names.hh"

#include <algorithm>

#include "protocol/escape.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxNameLength = 100;

bool is_letter(char c) noexcept { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }
bool is_pin_name_char(char c) noexcept {
  return is_letter(c) || (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '.';
}

}  // namespace

bool is_pin_name(std::string_view name) noexcept {
  return !name.empty() && name.size() <= kMaxNameLength && is_letter(name.front()) &&
         std::ranges::all_of(name, is_pin_name_char) && name.find("..") == std::string_view::npos &&
         !name.ends_with('.') && !name.ends_with(".lock");
}

Result<void> check_pin_name(std::string_view name) {
  if (is_pin_name(name)) return {};
  return invalid(
      "invalid pin name '" + protocol::escaped(name) +
      "': expected up to 100 letters, digits, '-', '_' or '.', starting with a letter; it must "
      "not contain '..' or end with '.' or '.lock'");
}

}  // namespace vxs::store
