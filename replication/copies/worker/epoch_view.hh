// Runs Git on one epoch.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "store/history/format/epochs.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::replication::copy_worker {

/// A temporary repository with links to the objects of one epoch. Git therefore sees neither the
/// configuration, hooks and refs of the history, nor objects that can expire separately.
class EpochView {
 public:
  EpochView(store::RepositoryFiles& files, const std::string& scratch);
  ~EpochView();
  EpochView(const EpochView&) = delete;
  EpochView& operator=(const EpochView&) = delete;

  [[nodiscard]] Result<void> create(const store::Epoch& epoch,
                                    const std::set<store::ObjectId>& shallow);
  /// Adds a file of the history to the view. Both names are relative.
  [[nodiscard]] Result<void> link(const std::string& file, const std::string& name);
  /// Sends Git's output to `output`, or discards it if that is -1. Error: kDamaged if Git fails.
  [[nodiscard]] Result<void> run_git(std::vector<std::string> arguments,
                                     std::string_view input = {}, int output = -1);
  [[nodiscard]] const std::string& path() const noexcept { return view_.path(); }

 private:
  store::RepositoryFiles& files_;
  store::RepositoryFiles view_;
};

}  // namespace vxs::replication::copy_worker
