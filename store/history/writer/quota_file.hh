// The file vxenstored/over-quota, which lets the next writer continue to omit the values of
// over-quota guests and detect a lost aggregate commit.
#pragma once

#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/writer/history_quota.hh"

namespace vxs::store {

/// Not thread-safe. Methods fail with kIo.
class QuotaFile {
 public:
  struct Contents {
    bool aggregate_pending = false;  ///< An aggregate commit has not been written yet.
    std::vector<HistoryQuota::Guest> guests;
  };

  /// `files` must outlive this object.
  explicit QuotaFile(RepositoryFiles& files) : files_(files) {}

  /// Ignores malformed lines. A missing file is empty.
  [[nodiscard]] Result<Contents> load();
  /// Durably replaces the file, unless it already has these contents.
  [[nodiscard]] Result<void> save(const Contents& contents);

 private:
  RepositoryFiles& files_;
  std::string saved_text_;
};

}  // namespace vxs::store
