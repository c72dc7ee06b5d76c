#include "store/base/text.hh"

namespace vxs {

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> fields;
  const bool ends_with_empty_field = text.empty() || text.back() == separator;
  while (!text.empty()) fields.push_back(consume_until(text, separator));
  if (ends_with_empty_field) fields.push_back(text);
  return fields;
}

std::vector<std::string_view> split_nonempty(std::string_view text, char separator) {
  std::vector<std::string_view> fields = split(text, separator);
  std::erase(fields, std::string_view());
  return fields;
}

std::vector<std::string_view> split_lines(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) lines.push_back(consume_until(text, '\n'));
  return lines;
}

std::string_view trim(std::string_view text) noexcept {
  constexpr std::string_view kWhiteSpace = " \t\n\v\f\r";
  const std::size_t first = text.find_first_not_of(kWhiteSpace);
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(kWhiteSpace) + 1 - first);
}

}  // namespace vxs
