// What a commit did, in the three words that a person looks for.
#pragma once

#include <string>
#include <vector>

#include "store/history_reader/commit.hh"
#include "store/history_reader/vm.hh"

namespace vxs::tools {

struct EntryWords {
  std::string who;  ///< "xl", "web1 (dom7)", "dom0 kernel"; "" if nobody did it
  std::string
      vm;  ///< "web1 (dom7)": the VM that it is about; "" if there is none, or it did it itself
  std::string what;  ///< "add vif 0"
  /// If lists_keys() is true, `what` is also available in parts: a heading ("vif 0 backend") and
  /// one item for each key ("hotplug-status=error").
  std::string heading{};
  std::vector<std::string> keys{};
  bool is_error = false;  ///< a hotplug script or driver reported an error
};

/// Whether entry_words() lists the commit's keys and values: it changes a few keys, or one key that
/// reports an error, and does not add or remove a VM or device.
[[nodiscard]] bool lists_keys(const store::reader::HistoryCommit& commit);

[[nodiscard]] EntryWords entry_words(const store::reader::HistoryCommit& commit,
                                     store::reader::VmLabels& labels);

}  // namespace vxs::tools
