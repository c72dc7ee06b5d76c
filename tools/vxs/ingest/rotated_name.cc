#include "tools/vxs/ingest/rotated_name.hh"

#include "store/base/numbers.hh"

namespace vxs::ingest {

RotatedName parse_rotated_name(std::string_view name) {
  for (const std::string_view suffix : {".gz", ".xz", ".bz2", ".zst"}) {
    if (name.ends_with(suffix)) name.remove_suffix(suffix.size());
  }
  const std::size_t mark = name.find_last_of(".-");
  if (mark == std::string_view::npos) return {std::string(name)};
  const std::string_view digits = name.substr(mark + 1);
  const auto number = parse_integer<std::uint32_t>(digits);
  const bool is_dated = name[mark] == '-';
  if (!number || (is_dated && digits.size() != 8 && digits.size() != 10))
    return {std::string(name)};
  // savelog(8) counts from 0.
  return {std::string(name.substr(0, mark)),
          is_dated ? kDatedAge - *number : std::uint64_t{*number} + 1};
}

}  // namespace vxs::ingest
