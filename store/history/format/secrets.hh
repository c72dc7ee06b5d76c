// Finds the values in a Git tree that redaction rules would have kept out of it.
#pragma once

#include <functional>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

using SecretVisitor = std::function<Result<void>(std::string_view path, std::string_view value)>;

/// Calls `visit` with the Xenstore path and the stored value of each such node in the root tree
/// `tree`. Skips the entries that are the same in the root tree `known`, which may be null. Errors:
/// kDamaged, or any error from `read` or `visit`.
[[nodiscard]] Result<void> for_each_secret(const ReadObject& read, const Redaction& redaction,
                                           const ObjectId& tree, const ObjectId& known,
                                           const SecretVisitor& visit);

}  // namespace vxs::store
