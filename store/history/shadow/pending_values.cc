#include "store/history/shadow/pending_values.hh"

#include <utility>

namespace vxs::store {

void PendingValues::set(std::string_view path, const ObjectId& id, std::string text) {
  nodes_.insert_or_assign(std::string(path), id);
  const auto [blob, is_new] = blobs_.try_emplace(id);
  if (!is_new) return;
  bytes_ += text.size();
  blob->second = std::move(text);
}

void PendingValues::erase(std::string_view path) {
  if (const auto node = nodes_.find(path); node != nodes_.end()) nodes_.erase(node);
}

void PendingValues::erase_subtree(std::string_view path) {
  erase(path);
  const std::string prefix = std::string(path) + '/';
  auto node = nodes_.lower_bound(prefix);
  while (node != nodes_.end() && node->first.starts_with(prefix)) node = nodes_.erase(node);
}

void PendingValues::write(PackBuilder& pack) {
  for (const auto& [path, id] : nodes_) {
    if (const auto blob = blobs_.extract(id)) pack.add(id, ObjectType::kBlob, blob.mapped());
  }
  *this = {};
}

const std::string* PendingValues::find(const ObjectId& id) const {
  const auto blob = blobs_.find(id);
  return blob == blobs_.end() ? nullptr : &blob->second;
}

}  // namespace vxs::store
