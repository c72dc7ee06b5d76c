// Formats changes and their values for commit messages, without revealing redacted values.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"
#include "store/history/shadow/shadow_tree.hh"
#include "store/tree/change.hh"

namespace vxs::store {

/// Caches the text of recent values, so that showing an old value rarely needs its blob. Not
/// thread-safe.
class ChangeFormatter {
 public:
  /// `objects` and `redaction` must outlive this object.
  ChangeFormatter(ObjectStore& objects, const Redaction& redaction)
      : objects_(objects), redaction_(redaction) {}

  /// Applies the changes of record `seq` to `tree` and returns them formatted for the commit
  /// message. `best_effort` selects ShadowTree::apply_leniently(). Errors: kRejected, kDamaged.
  [[nodiscard]] Result<std::vector<FormattedChange>> apply_all(ShadowTree& tree,
                                                               std::span<const Change> changes,
                                                               Seq seq, bool best_effort);
  /// Returns the text that stands for the value of an over-quota guest: its size and a hash.
  [[nodiscard]] std::string format_omitted_value(std::string_view path, std::string_view value);
  void release_memory() noexcept {
    Values().swap(recent_values_);
    Values().swap(older_values_);
  }

 private:
  using Values = std::unordered_map<ObjectId, std::string, ObjectIdHash>;  // By blob ID.

  [[nodiscard]] const std::string* find_cached(const ObjectId& id) const;
  Result<std::string> format_stored_value(ShadowTree& tree, std::string_view path,
                                          const StoredValue& stored);
  void cache_formatted_value(const StoredValue& stored, std::string_view value);

  ObjectStore& objects_;
  const Redaction& redaction_;
  // When recent_values_ is full, it replaces older_values_.
  Values recent_values_, older_values_;
};

}  // namespace vxs::store
