#include "replication/etcd/departures.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>
#include <utility>
#include <vector>

#include "replication/etcd/fields.hh"
#include "store/base/descriptor.hh"
#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"

namespace vxs::replication {
namespace {

struct SeenCluster {
  EtcdMembership membership;        ///< only the IDs of the cluster and of its voters are saved
  std::set<std::string> addresses;  ///< of the voters
  std::set<std::string> departed;
};

std::string format_seen_clusters(const std::vector<SeenCluster>& clusters) {
  std::string text;
  for (const SeenCluster& seen : clusters) {
    text += fmt::format("cluster={} voters={} addresses={} departed={}\n", seen.membership.cluster,
                        fmt::join(voting_member_ids(seen.membership), ","),
                        fmt::join(seen.addresses, ","), fmt::join(seen.departed, ","));
  }
  return text;
}

std::vector<SeenCluster> read_seen_clusters(const std::string& path) {
  const std::string text = read_text(path).value_or("");
  std::vector<SeenCluster> clusters;
  for (const std::string_view line : split_lines(text)) {
    FieldReader fields(line);
    SeenCluster seen;
    seen.membership.cluster = fields.number<std::uint64_t>("cluster");
    for (const std::string& id : fields.list("voters"))
      seen.membership.members.push_back({.id = parse_integer<std::uint64_t>(id).value_or(0)});
    std::ranges::sort(seen.membership.members, {}, &EtcdMember::id);
    seen.addresses = fields.list("addresses");
    seen.departed = fields.list("departed");
    if (fields.is_valid()) clusters.push_back(std::move(seen));
  }
  return clusters;
}

void remember_voters(std::vector<SeenCluster>& clusters, const ClusterView& view, bool insecure) {
  // A cluster cannot outlive the departure of its only voter.
  if (voting_member_ids(view.membership).size() < 2) return;
  const auto found = std::ranges::find_if(clusters, [&view](const SeenCluster& each) {
    return !are_separate(each.membership, view.membership);
  });
  SeenCluster& seen = found == clusters.end() ? clusters.emplace_back() : *found;
  seen.membership = view.membership;
  seen.addresses.clear();
  for (const EtcdMember& member : view.membership.members) {
    if (member.is_learner) continue;
    for (const EtcdUrl& url : usable_urls(member, view.url, insecure))
      seen.addresses.insert(url.target);
  }
}

}  // namespace

Result<void> record_departures(const std::string& path, std::span<const ClusterView> views,
                               bool insecure) {
  const std::string directory = std::filesystem::path(path).parent_path();
  std::error_code ignored;
  std::filesystem::create_directory(directory, ignored);
  const Descriptor mutex(::open((path + ".lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!mutex || ::flock(mutex.get(), LOCK_EX) != 0) return os_error("cannot lock", path, errno);

  std::vector<SeenCluster> clusters = read_seen_clusters(path);
  const std::string before = format_seen_clusters(clusters);
  for (const ClusterView& view : views) remember_voters(clusters, view, insecure);
  for (SeenCluster& seen : clusters) {
    for (const ClusterView& view : views) {
      if (!are_separate(seen.membership, view.membership)) {
        seen.departed.erase(view.url.target);
      } else if (seen.addresses.contains(view.url.target)) {
        seen.departed.insert(view.url.target);
      }
    }
  }

  const std::string after = format_seen_clusters(clusters);
  if (after == before) return {};
  const auto written = replace_file(path, after);
  if (!written) return os_error("cannot write", path, written.error());
  for (const std::string& each : {path, directory}) {
    const Descriptor file(::open(each.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file || ::fsync(file.get()) != 0) return os_error("cannot sync", each, errno);
  }
  return {};
}

Result<void> check_departures(const std::string& path, const EtcdMembership& cluster) {
  for (const SeenCluster& seen : read_seen_clusters(path)) {
    if (seen.departed.empty() || are_separate(seen.membership, cluster)) continue;
    return with_hint(
        io_error(fmt::format("new disk locks are blocked because the etcd member at {} was last "
                             "seen in another cluster",
                             *seen.departed.begin()),
                 EBUSY),
        "if the pool was restored there, run 'vxs pool add NAME ADDRESS' there and 'vxs pool join' "
        "here. If that cluster can never return, restore again, as with 'vxs pool restore --local' "
        "on an etcd member");
  }
  return {};
}

}  // namespace vxs::replication
