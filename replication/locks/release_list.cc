#include "replication/locks/release_list.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "replication/etcd/fields.hh"

namespace vxs::replication {

ReleaseList merge_releases(ReleaseList list, const ReleaseList& other) {
  list.insert(other.begin(), other.end());
  // The routine releases of other hosts must not displace that of a host under repair.
  std::map<std::string, std::size_t> counts;
  for (const ForcedRelease& release : list) ++counts[release.host];
  while (list.size() > kMaxListedReleases) {
    const auto oldest = std::ranges::max_element(
        list, {}, [&counts](const ForcedRelease& release) { return counts[release.host]; });
    --counts[oldest->host];
    list.erase(oldest);
  }
  return list;
}

std::string format_releases(const ReleaseList& list) {
  std::string text;
  for (const ForcedRelease& release : list) {
    text += fmt::format("number={} epoch={} host={} disk={}\n", release.number,
                        release.generation_id, release.host, release.disk);
  }
  return text;
}

ReleaseList parse_releases(std::string_view text) {
  ReleaseList list;
  for (const std::string_view line : split_lines(text)) {
    FieldReader fields(line);
    ForcedRelease release{.number = fields.number<std::uint64_t>("number"),
                          .generation_id = fields.word("epoch"),
                          .host = fields.word("host"),
                          .disk = fields.word("disk")};
    if (fields.is_valid()) list.insert(std::move(release));
  }
  return list;
}

}  // namespace vxs::replication
