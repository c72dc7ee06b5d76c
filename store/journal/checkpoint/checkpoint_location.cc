#include "store/journal/checkpoint/checkpoint_location.hh"

#include <algorithm>
#include <set>

#include "store/journal/format/segment_format.hh"

namespace vxs::store {
namespace {

constexpr std::uint64_t kMaxCheckpoints = 3;  // Two complete checkpoints and one being written.

std::uint64_t file_size(Env& env, const std::string& path) {
  auto file = env.open_file(path, false);
  if (!file) return 0;
  return (*file)->size().value_or(0);
}

}  // namespace

bool has_space_for_checkpoints(Env& env, const CheckpointLocation& location, std::uint64_t bytes) {
  const auto names = env.list_directory(location.directory);
  if (!names) return true;
  std::uint64_t existing_bytes = 0;
  for (const std::string& name : *names) {
    const std::string path = location.directory + "/" + name;
    if (parse_checkpoint_name(name) && env.link_target(path).empty())
      existing_bytes += file_size(env, path);
  }
  const std::uint64_t needed = kMaxCheckpoints * bytes;
  const std::uint64_t reserved = location.segment_reserve ? location.segment_reserve() : 0;
  return env.space(location.directory).free >= reserved + needed - std::min(needed, existing_bytes);
}

bool has_dangling_checkpoint(Env& env, const std::string& directory) {
  const auto names = env.list_directory(directory);
  return names && std::any_of(names->begin(), names->end(), [&](const std::string& name) {
           if (!parse_checkpoint_name(name)) return false;
           const std::string target = env.link_target(directory + "/" + name);
           return !target.empty() && !env.exists(target);
         });
}

void remove_unreferenced_checkpoints(Env& env, const CheckpointLocation& location) {
  if (location.overflow_directory.empty() || !env.exists(location.overflow_directory)) return;
  const auto files = env.list_directory(location.overflow_directory);
  const auto names = env.list_directory(location.directory);
  if (!files || !names) return;  // Retried at the next checkpoint.
  std::set<std::string> linked;
  for (const std::string& name : *names) {
    linked.insert(env.link_target(location.directory + "/" + name));
  }
  for (const std::string& name : *files) {
    const std::string path = location.overflow_directory + "/" + name;
    if (name.starts_with("checkpoint-") && !linked.contains(path)) (void)env.remove_file(path);
  }
}

}  // namespace vxs::store
