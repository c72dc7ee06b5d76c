#include "store/history/format/placeholders.hh"

#include "protocol/escape.hh"

namespace vxs::store {

std::string escape_complete_value(std::string_view value) {
  std::string text;
  for (const char c : protocol::escaped(value)) {
    text += c == '<' ? std::string_view("\\x3c") : std::string_view(&c, 1);
  }
  return text;
}

bool is_incomplete_value(std::string_view blob) noexcept {
  return blob.find(kRedacted) != std::string_view::npos || blob.starts_with(kOmitted);
}

}  // namespace vxs::store
