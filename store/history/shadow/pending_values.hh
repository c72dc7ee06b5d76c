// Holds the blobs of new values until their tree is written. A value that is replaced or removed
// before then never reaches the repository. No tree would give its path, so `vxs redact` would have
// to assume that it matches every rule.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "store/history/git/object_id.hh"
#include "store/history/git/pack_builder.hh"

namespace vxs::store {

/// Not thread-safe.
class PendingValues {
 public:
  /// Makes the blob `id`, which contains `text`, the value of the node `path`.
  void set(std::string_view path, const ObjectId& id, std::string text);
  /// Discards the value of one node.
  void erase(std::string_view path);
  /// Discards the values of a node and of its descendants. REQUIRES: `path` is not "/".
  void erase_subtree(std::string_view path);
  /// Adds the values that are still in use to `pack`, and empties this object.
  void write(PackBuilder& pack);

  /// Returns the contents of a blob, even if it was discarded, or null if it is not held here.
  [[nodiscard]] const std::string* find(const ObjectId& id) const;
  /// Returns the size of all blobs, including discarded ones.
  [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

 private:
  std::map<std::string, ObjectId, std::less<>> nodes_;
  std::map<ObjectId, std::string> blobs_;
  std::size_t bytes_ = 0;
};

}  // namespace vxs::store
