// Rebuilds the trees of a history from their parsed contents, for a report. Unknown files, lines
// and attributes are dropped.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/tree_object.hh"
#include "store/history/reader/tree_view.hh"
#include "tools/vxs/report/anonymiser.hh"
#include "tools/vxs/report/scope.hh"

namespace vxs::tools {

/// Returns the word for a shutdown reason. A guest chooses the number of an unnamed reason.
[[nodiscard]] std::string_view public_shutdown_reason(std::string_view word) noexcept;

class TreeFilter {
 public:
  /// All arguments must outlive this object.
  TreeFilter(const store::reader::Repository& repository, const ReportScope& scope,
             Anonymiser& anonymiser, store::PackBuilder& pack)
      : view_(repository, {}), scope_(scope), anonymiser_(anonymiser), pack_(pack) {}

  /// Adds the filtered form of the tree of the record `seq` to the pack. `later_watches` are
  /// original lines to append to its watch log. Errors: kIo, kDamaged.
  [[nodiscard]] Result<store::ObjectId> filter(const store::ObjectId& root, Seq seq,
                                               std::string_view later_watches = {});

 private:
  struct Entry {
    std::string name{};
    store::EntryMode mode = store::EntryMode::kFile;
    store::ObjectId id{};
    std::string meta_line{};  ///< For a leaf.
    store::CreationKey created{};
  };
  using Entries = std::vector<Entry>;
  /// The latest version of a node or special directory.
  struct Version {
    std::string original;
    Entry entry;
  };
  /// Takes the number and contents of a file. Returns "" to omit it.
  using FileFilter = std::function<std::string(std::uint32_t, std::string_view)>;

  Result<Entry> filter_node(const std::string& path, const store::reader::HistoryNode& node,
                            Entries extra = {});
  Result<Entries> filter_children(const std::string& path, const store::reader::HistoryNode& node);
  Result<Entry> filter_special(std::string_view later_watches);
  Result<Entry> filter_numbered_files(const store::TreeEntry& directory, const FileFilter& convert);
  std::string filter_domain_file(std::string_view text);
  std::string filter_watch_log(std::string_view text);
  std::string filter_stale_paths(std::string_view text);

  // `key` identifies the earlier version against which an object is stored as a delta.
  Entries write_buckets(const std::string& key, const Entries& children);
  store::ObjectId write_tree(const std::string& key, Entries entries, std::string meta = {});
  store::ObjectId write(const std::string& key, store::ObjectType type, std::string_view bytes);

  store::reader::TreeView view_;
  Seq seq_ = 0;  ///< Of `view_`.
  const ReportScope& scope_;
  Anonymiser& anonymiser_;
  store::PackBuilder& pack_;
  store::ObjectHasher hasher_;
  std::map<std::string, Version> versions_;
  std::map<std::pair<std::string, store::ObjectType>, store::ObjectBuffer> buffers_;
};

}  // namespace vxs::tools
