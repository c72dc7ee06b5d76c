#include "tools/vxs/web/time_zone.hh"

#include <algorithm>
#include <cctype>

#include "store/base/text.hh"

namespace vxs::web {
namespace {

bool is_offset(std::string_view zone) {
  return (consume_prefix(zone, "UTC+") || consume_prefix(zone, "UTC-")) && !zone.empty() &&
         zone.find_first_not_of("0123456789:") == std::string_view::npos;
}

bool is_zone_name(std::string_view zone) {
  return !zone.empty() && !zone.starts_with('/') && std::ranges::all_of(zone, [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("/_+-").find(c) != std::string_view::npos;
  });
}

}  // namespace

std::string select_time_zone(std::string_view candidates, const std::filesystem::path& database) {
  for (const std::string_view item : split_nonempty(candidates, ',')) {
    const std::string_view zone = trim(item);
    std::error_code ignored;
    if (is_offset(zone) ||
        (is_zone_name(zone) && std::filesystem::is_regular_file(database / zone, ignored)))
      return std::string(zone);
  }
  return {};
}

}  // namespace vxs::web
