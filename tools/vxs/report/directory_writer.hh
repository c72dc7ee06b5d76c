// Writes successive versions of a directory to the pack of a report, in the layout of
// docs/reference/git-format.md. A version costs only the buckets that have changed.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "store/history/format/meta_file.hh"
#include "store/history/git/object_id.hh"
#include "store/history/git/pack_builder.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::tools {

/// Adds objects to a pack, which must outlive it.
class ObjectWriter {
 public:
  explicit ObjectWriter(store::PackBuilder& pack) : pack_(&pack) {}

  /// Stores `bytes` as a delta against the earlier version in `buffer`, which it then replaces.
  store::ObjectId write(store::ObjectBuffer& buffer, store::ObjectType type,
                        std::string_view bytes);

 private:
  store::PackBuilder* pack_;
  store::ObjectHasher hasher_;
};

struct FilteredEntry {
  std::string name{};
  store::EntryMode mode = store::EntryMode::kFile;
  store::ObjectId id{};
  std::string meta_line{};  ///< For a leaf.
  store::CreationKey created{};
};

class DirectoryWriter {
 public:
  /// Adds or replaces an entry. An entry with the null ID only erases its name.
  void put(const FilteredEntry& entry);
  void erase(const std::string& name) { put({.name = name}); }
  /// Selects whether the entries are in buckets. Names that start with a dot never are.
  void set_fanned_out(bool is_fanned_out);
  [[nodiscard]] bool is_empty() const;

  /// Writes the present version. `own_line` is the first line of `.meta`, if there is one.
  store::ObjectId write(ObjectWriter& objects, std::string own_line = {});

 private:
  /// One Git tree and its `.meta` file.
  struct Container {
    void put(const FilteredEntry& entry);
    store::ObjectId write(ObjectWriter& objects, std::string meta);

    /// In Git's order: the key of a directory ends with a slash.
    std::map<std::string, FilteredEntry> entries;
    /// The lines of the leaves, by creation key and name.
    std::map<std::pair<store::CreationKey, std::string>, std::string> meta_lines;
    store::ObjectBuffer tree_buffer, meta_buffer;
  };

  Container own_;
  std::map<std::string, Container> buckets_;
  std::set<std::string> changed_buckets_;  ///< Their entries in `own_` are out of date.
  bool is_fanned_out_ = false;
};

}  // namespace vxs::tools
