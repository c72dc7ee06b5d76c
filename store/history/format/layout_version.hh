// The version of the repository format. It is the attribute `layout=N` of the root node in the
// top-level .meta file, so clones have it too.
#pragma once

#include <cstdint>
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

/// The version of release 0.1.0, which this build reads but does not write.
inline constexpr std::string_view kFirstLayoutVersion = "1";
/// Its form of kOmitted (placeholders.hh).
inline constexpr std::string_view kLayout1Omitted = "<left out>";
/// The end of the name of a branch that only release 0.2.0 wrote.
inline constexpr std::string_view kRollupBranch = "/rollup/1m";

/// Returns the version of the commit `head`, or "" if it cannot be read.
[[nodiscard]] std::string read_layout_version(const ObjectId& head, const ObjectReader& read);

/// Fails with kRejected unless this build can read `version`. Succeeds for "": callers report
/// corruption themselves, and `vxs fsck` must be able to open a corrupt repository. `repository` is
/// the path to show in the error message.
[[nodiscard]] Result<void> check_readable_layout(const std::string& repository,
                                                 std::string_view version);

/// Fails with kRejected unless the head of `main` has kLayoutVersion, so that the daemon can
/// continue the history. With a `max_size` in bytes, also rejects a history of release 0.2.0 that
/// would soon exceed it, because such a history can only expire as a whole. Never modifies the
/// repository, and succeeds if it does not exist or has no commits. Other errors: kIo, kDamaged.
[[nodiscard]] Result<void> check_layout_version(Env& env, const std::string& repository,
                                                std::uint64_t max_size = 0);

}  // namespace vxs::store
