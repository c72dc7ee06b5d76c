// Copies a tree into another pack, so that it does not need the packs that it came from.
#pragma once

#include "store/history/object_store.hh"

namespace vxs::store {

/// Finds the bytes that the object `now` shares with its former version, which lies at `place`.
[[nodiscard]] DeltaBase delta_base(const PackPlace& place, std::string_view now,
                                   std::string_view before);

/// Adds to `to` every object of the tree `tree` that the tree `before` has not at the same place.
/// `before` may be null: all of them. Where `to` is a pack of its own and gets one tree after the
/// other, each with the one before it, it needs no other pack. Errors: kDamaged; kIo of `to`.
[[nodiscard]] HistoryResult<void> copy_tree(ObjectStore& objects, PackBuilder& to,
                                            const ObjectId& tree, const ObjectId& before);

}  // namespace vxs::store
