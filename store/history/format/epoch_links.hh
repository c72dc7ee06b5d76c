// The boundaries and refs through which Git sees the holes between epochs
// (docs/reference/git-format.md, "Expiry").
#pragma once

#include <map>
#include <set>
#include <span>
#include <string>

#include "store/history/format/epochs.hh"

namespace vxs::store {

class ObjectStore;

struct EpochLinks {
  std::set<ObjectId> shallow;
  std::map<std::string, ObjectId> refs;  ///< By full name.
};

/// Returns the links that `epochs` imply. An adopted epoch keeps the boundaries in the file
/// `shallow`. Error: kIo.
[[nodiscard]] Result<EpochLinks> link_epochs(RepositoryFiles& files, ObjectStore& objects,
                                             std::span<const Epoch> epochs);

/// Returns the epoch's number in the name of a ref below kEpochRefPrefix, or 0.
[[nodiscard]] EpochNumber epoch_of_ref(std::string_view name) noexcept;

}  // namespace vxs::store
