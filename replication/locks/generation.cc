#include "replication/locks/generation.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "replication/etcd/fields.hh"
#include "replication/locks/disk_lock.hh"

namespace vxs::replication {
namespace {

/// --force-new-cluster keeps the cluster's ID and one member, to which new members may have been
/// added since. The orderly removal of the last member but one looks the same.
bool may_be_forced(const ClusterIdentity& before, const ClusterIdentity& after) {
  const auto survivors = std::ranges::count_if(
      before.voters, [&after](const std::string& id) { return after.voters.contains(id); });
  return survivors <= 1 && survivors < std::ssize(before.voters);
}

/// Returns the evidence that locks may have been lost, or nullptr.
const char* find_lock_loss(const LockGeneration& stored, const Observation& current,
                           const Observation& last) {
  constexpr const char* kForced = "etcd was reduced to one member, or forced into a new cluster";
  if (stored.number == 0) return "etcd is new or was restored from a backup";
  if (stored.cluster.id != current.cluster.id) return LockGeneration::kRestored;
  if (may_be_forced(stored.cluster, current.cluster)) return kForced;
  // A later generation already accounts for any loss that this host could detect.
  if (stored.number > last.generation_number) return nullptr;
  if (stored.id != last.generation_id || current.is_behind(last)) return LockGeneration::kRestored;
  return may_be_forced(last.cluster, current.cluster) ? kForced : nullptr;
}

}  // namespace

std::set<std::string> LockGeneration::awaited(std::set<std::string> members) const {
  if (is_open()) return {};
  members.insert(lost_hosts.begin(), lost_hosts.end());
  for (const std::string& host : reported) members.erase(host);
  return members;
}

void LockGeneration::account_for(const std::string& host, const std::set<std::string>& members) {
  reported.insert(host);
  if (awaited(members).empty()) *this = {.number = number, .id = id, .cluster = cluster};
}

std::string format_generation(const LockGeneration& generation) {
  return fmt::format("number={} id={} cluster={} voters={} lost-hosts={} reported={} blocked-by={}",
                     generation.number, generation.id, generation.cluster.id,
                     fmt::join(generation.cluster.voters, ","),
                     fmt::join(generation.lost_hosts, ","), fmt::join(generation.reported, ","),
                     generation.blocked_by);
}

std::optional<LockGeneration> parse_generation(std::string_view value) {
  FieldReader fields(value, "blocked-by");
  LockGeneration generation{
      .number = fields.number<std::uint64_t>("number"),
      .id = fields.word("id"),
      .cluster = {fields.number<std::uint64_t>("cluster"), fields.list("voters")},
      .lost_hosts = fields.list("lost-hosts"),
      .reported = fields.list("reported"),
      .blocked_by = fields.text()};
  if (!fields.is_valid()) return std::nullopt;
  return generation;
}

std::string format_observation(const Observation& observation) {
  return fmt::format("epoch={} id={} cluster={} voters={} revision={} sequence={} members={}",
                     observation.generation_number, observation.generation_id,
                     observation.cluster.id, fmt::join(observation.cluster.voters, ","),
                     observation.revision, observation.sequence,
                     fmt::join(observation.members, ","));
}

std::optional<Observation> parse_observation(std::string_view line) {
  FieldReader fields(line);
  Observation observation{
      .generation_number = fields.number<std::uint64_t>("epoch"),
      .generation_id = fields.word("id"),
      .cluster = {fields.number<std::uint64_t>("cluster"), fields.list("voters")},
      .revision = fields.number<std::int64_t>("revision"),
      .sequence = fields.number<std::uint64_t>("sequence"),
      .members = fields.list("members")};
  if (!fields.is_valid()) return std::nullopt;
  return observation;
}

bool has_rejoined(const LockGeneration& stored, const Observation& current, const Observation& last,
                  std::int64_t added_at) {
  if (last.generation_number == 0 || current.sequence != 0) return false;
  if (current.cluster.id == last.cluster.id) return added_at > last.revision;
  // The revisions of two clusters are not comparable, but this one has recovered without the host.
  return stored.is_open() && stored.cluster.id == current.cluster.id;
}

LockGeneration check_generation(const LockGeneration& stored, const Observation& current,
                                const Observation& last) {
  LockGeneration generation = stored;
  generation.cluster = current.cluster;
  if (const char* const loss = find_lock_loss(stored, current, last)) {
    generation.number = std::max(stored.number, last.generation_number) + 1;
    generation.id = random_lock_id();
    generation.reported.clear();
    if (!generation.is_restoring()) generation.blocked_by = loss;
  }
  if (!generation.is_open() && current.is_behind(last)) {
    for (const std::string& host : last.members) {
      if (!current.members.contains(host)) generation.lost_hosts.insert(host);
    }
  }
  return generation;
}

std::string release_advice(const std::set<std::string>& awaited) {
  return fmt::format(
      "If all missing machines are powered off now, run 'vxs pool release {} --already-fenced'",
      fmt::join(awaited, " "));
}

}  // namespace vxs::replication
