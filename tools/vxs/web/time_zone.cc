#include "tools/vxs/web/time_zone.hh"

#include <algorithm>
#include <cctype>
#include <cstdlib>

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

std::string own_time_zone() {
  if (const char* const zone = std::getenv("TZ")) return *zone == '\0' ? "UTC" : zone;
  constexpr const char* kFile = "/etc/localtime";
  std::error_code ignored;
  const std::string target = std::filesystem::read_symlink(kFile, ignored);
  if (const auto parts = split_once(target, "/zoneinfo/")) return std::string(parts->second);
  return std::filesystem::exists(kFile, ignored) ? kFile : "UTC";
}

}  // namespace vxs::web
