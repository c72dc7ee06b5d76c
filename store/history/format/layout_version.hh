// The version of the repository format. It is the attribute `layout=N` of the root node in the
// top-level .meta file, so clones have it too.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/git/pack_builder.hh"

namespace vxs::store {

/// Returns the contents of an object, or nullopt if it is missing or corrupt.
using ObjectReader = std::function<std::optional<std::string>(const ObjectId&, ObjectType)>;

/// Fails with kRejected if the commit `head` has a version other than kLayoutVersion. Succeeds if
/// the version cannot be read: callers report corruption themselves, and `vxs fsck` must be able to
/// open a corrupt repository. `repository` is the path to show in the error message.
[[nodiscard]] Result<void> check_layout_version(const std::string& repository, const ObjectId& head,
                                                const ObjectReader& read);

/// As above, for the head of `main`. Never modifies the repository, and succeeds if the repository
/// does not exist or has no commits. Other errors: kIo, kDamaged.
[[nodiscard]] Result<void> check_layout_version(Env& env, const std::string& repository);

}  // namespace vxs::store
