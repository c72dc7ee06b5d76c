// Rebuilds the trees of a history from their parsed contents, for a report. Unknown files, lines
// and attributes are dropped. Each tree is derived from the previous one, so its cost depends on
// their difference.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/tree_object.hh"
#include "store/history/reader/tree_view.hh"
#include "tools/vxs/report/anonymiser.hh"
#include "tools/vxs/report/directory_writer.hh"
#include "tools/vxs/report/scope.hh"

namespace vxs::tools {

/// Returns the word for a shutdown reason. A guest chooses the number of an unnamed reason.
[[nodiscard]] std::string_view public_shutdown_reason(std::string_view word) noexcept;

class TreeFilter {
 public:
  /// All arguments must outlive this object.
  TreeFilter(const store::reader::Repository& repository, const ReportScope& scope,
             Anonymiser& anonymiser, store::PackBuilder& pack)
      : view_(repository, {}), scope_(scope), anonymiser_(anonymiser), objects_(pack) {}

  /// Adds the filtered form of the tree of the record `seq` to the pack. `later_watches` are
  /// original lines to append to its watch log. Errors: kIo, kDamaged.
  [[nodiscard]] Result<store::ObjectId> filter(const store::ObjectId& root, Seq seq,
                                               std::string_view later_watches = {});

 private:
  struct Directory;
  /// The latest version of a node or special file. It is kept after a removal, because the tree of
  /// a transaction can return to an earlier state.
  struct Version {
    std::string original;  ///< Identifies the input from which `entry` was made.
    FilteredEntry entry;
    store::ObjectBuffer value;
    std::unique_ptr<Directory> directory;  ///< Set if it has ever been a directory.
  };
  struct Directory {
    store::ObjectId original;                 ///< The tree whose children `writer` has.
    Seq seq = 0;                              ///< The record whose scope has selected them.
    std::map<std::string, Version> children;  ///< By original name.
    DirectoryWriter writer;
  };
  /// Takes the number and contents of a file. Returns "" to omit it.
  using FileFilter = std::function<std::string(std::uint32_t, std::string_view)>;

  static Directory& directory_of(Version& version);
  /// Returns the children that are new or changed in `tree`, and erases their earlier entries.
  Result<std::vector<store::reader::HistoryChild>> advance(Directory& directory,
                                                           const store::ObjectId& tree);
  Result<void> filter_node(const std::string& path, const store::reader::HistoryNode& node,
                           const store::reader::NodeMeta& meta, Version& version);
  Result<void> filter_children(const std::string& path, const store::reader::HistoryNode& node,
                               Directory& directory);
  Result<FilteredEntry> filter_special(std::string_view later_watches);
  Result<void> filter_numbered_files(const store::TreeEntry& tree, const FileFilter& convert,
                                     Version& version);
  std::string filter_domain_file(std::string_view text);
  std::string filter_watch_log(std::string_view text);
  std::string filter_stale_paths(std::string_view text);

  store::reader::TreeView view_;
  Seq seq_ = 0;  ///< Of `view_`.
  const ReportScope& scope_;
  Anonymiser& anonymiser_;
  ObjectWriter objects_;
  Version root_, special_;
};

}  // namespace vxs::tools
