// The part of check.hh that verifies trees and values.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "store/history/git/tree_object.hh"
#include "store/history/reader/recent_ids.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// Consecutive commits share nearly all their objects, so it skips those that it has checked
/// recently. It may check an object again later.
class TreeChecker {
 public:
  enum class Fault : std::uint8_t {
    kCorrupt,   ///< An object is missing or unreadable.
    kModified,  ///< An object is intact, but the daemon would not have written it.
  };
  using Report = std::function<void(std::string message, Fault)>;

  TreeChecker(const Repository& repository, Report report);

  /// Checks everything below the root tree of a commit.
  void check(const ObjectId& root);
  /// Makes the next call check every object.
  void forget() { seen_.clear(); }

  [[nodiscard]] std::uint64_t trees() const noexcept { return trees_; }
  [[nodiscard]] std::uint64_t values() const noexcept { return values_; }

 private:
  enum class Kind : std::uint8_t { kDirectory, kBucket, kSpecial, kPlainFiles };
  struct Pending {
    ObjectId id;
    Kind kind = Kind::kDirectory;
  };
  /// A `.meta` file, which rarely changes when its directory does.
  struct Meta {
    std::string text;
    std::unordered_map<std::string_view, bool> is_valid;  ///< By name, which is part of `text`.
  };

  void push(const ObjectId& id, Kind kind);
  void check_special(std::string_view tree, const ObjectId& id);
  void check_plain_files(std::string_view tree);
  void check_directory(std::string_view tree, const Pending& pending);
  void check_value(const TreeEntry& entry);
  /// The null ID stands for an empty file. The result is valid until the next call.
  Result<const Meta*> read_meta(const ObjectId& id);

  const Repository& repository_;
  Report report_;
  RecentIds seen_;
  std::vector<Pending> pending_;
  std::unordered_map<ObjectId, Meta, ObjectIdHash> metas_;
  std::size_t meta_bytes_ = 0;
  std::uint64_t trees_ = 0, values_ = 0;
};

}  // namespace vxs::store::reader
