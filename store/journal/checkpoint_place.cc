#include "store/journal/checkpoint_place.hh"

#include <algorithm>
#include <set>

#include "store/journal/format.hh"

namespace vxs::store {
namespace {

constexpr std::uint64_t kCheckpoints = 3;  // Two complete checkpoints and one being written.

std::uint64_t size_of(Env& env, const std::string& path) {
  auto file = env.open_file(path, false);
  if (!file) return 0;
  return (*file)->size().value_or(0);
}

}  // namespace

bool has_room_for_checkpoints(Env& env, const CheckpointPlace& place, std::uint64_t bytes) {
  const auto names = env.list_directory(place.directory);
  if (!names) return true;
  std::uint64_t there = 0;
  for (const std::string& name : *names) {
    const std::string path = place.directory + "/" + name;
    if (parse_checkpoint_name(name) && env.link_target(path).empty()) there += size_of(env, path);
  }
  const std::uint64_t needed = kCheckpoints * bytes;
  const std::uint64_t segments = place.for_segments ? place.for_segments() : 0;
  return env.space(place.directory).free >= segments + needed - std::min(needed, there);
}

bool has_lost_checkpoint(Env& env, const std::string& directory) {
  const auto names = env.list_directory(directory);
  return names && std::any_of(names->begin(), names->end(), [&](const std::string& name) {
           if (!parse_checkpoint_name(name)) return false;
           const std::string target = env.link_target(directory + "/" + name);
           return !target.empty() && !env.exists(target);
         });
}

void remove_unlinked_checkpoints(Env& env, const CheckpointPlace& place) {
  if (place.disk.empty() || !env.exists(place.disk)) return;
  const auto files = env.list_directory(place.disk);
  const auto names = env.list_directory(place.directory);
  if (!files || !names) return;  // Retried at the next checkpoint.
  std::set<std::string> linked;
  for (const std::string& name : *names) {
    linked.insert(env.link_target(place.directory + "/" + name));
  }
  for (const std::string& name : *files) {
    const std::string path = place.disk + "/" + name;
    if (name.starts_with("checkpoint-") && !linked.contains(path)) (void)env.remove_file(path);
  }
}

}  // namespace vxs::store
