// Repairs a list of epochs that is older than the packs, because files from a backup were copied
// over the repository. EpochSet would delete the packs that such a list does not own.
#pragma once

#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

/// Appends the unlisted_epochs() to the list, and advances the branches to the end of the last one.
/// Returns true if the list was outdated. Reads every object of those epochs, but resumes after a
/// crash. Call it before EpochSet::open(). Error: kIo.
[[nodiscard]] Result<bool> complete_epoch_list(RepositoryFiles& files, ObjectStore& objects);

}  // namespace vxs::store
