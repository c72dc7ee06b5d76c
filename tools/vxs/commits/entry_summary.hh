// Summarises a commit for display as three columns: author, affected VM and description.
#pragma once

#include <string>
#include <vector>

#include "store/history/reader/commit.hh"
#include "store/history/reader/vm.hh"

namespace vxs::tools {

struct EntrySummary {
  std::string author;  ///< "xl", "web1 (dom7)" or "dom0 kernel"; empty if there is no author.
  std::string vm;      ///< The affected VM, "web1 (dom7)"; empty if none or if it is the author.
  std::string description;  ///< For example "add vif0".
  /// If lists_keys() is true, `description` is also available in parts: a heading ("vif0 backend")
  /// and one item for each key ("hotplug-status=error").
  std::string heading{};
  std::vector<std::string> keys{};
  bool is_error = false;  ///< A hotplug script or driver reported an error.

  /// Returns `description`, preceded by `vm` unless a path such as "web1:name" already names it.
  [[nodiscard]] std::string with_vm() const;
};

/// Returns the author of a commit for display: "xl", "web1 (dom7)", "dom0 kernel" or "daemon". A
/// change made through xenstore-write is attributed to the calling script, such as "vif-bridge".
[[nodiscard]] std::string commit_author(const store::reader::HistoryCommit& commit,
                                        store::reader::VmLabels& labels);

/// Whether summarise_entry() lists the commit's keys and values. It does so if the commit changes a
/// few keys, or one key that reports an error, and is not an operation with a name.
[[nodiscard]] bool lists_keys(const store::reader::HistoryCommit& commit);

[[nodiscard]] EntrySummary summarise_entry(const store::reader::HistoryCommit& commit,
                                           store::reader::VmLabels& labels);

/// Lists the errors that a driver or hotplug script reported in `commit`, such as
/// "hotplug-status=error". Returns "" if there are none.
[[nodiscard]] std::string list_errors(const store::reader::Repository& repository,
                                      const store::reader::HistoryCommit& commit);

}  // namespace vxs::tools
