// Maps Xenstore paths to paths in the history repository (docs/reference/git-format.md, "The
// tree"). These are pure functions, shared by the writer, the reader and `vxs path`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace vxs::store {

/// Names longer than this are replaced by `~h` followed by their SHA-256.
inline constexpr std::size_t kMaxPlainName = 200;
/// Directories with more children than this are fanned out into buckets.
inline constexpr std::uint32_t kMaxFlatChildren = 512;
/// A directory is never fanned out if the bucket names in its Git path, including slashes, exceed
/// this many bytes. This limits Git paths to 3,800 bytes.
inline constexpr std::size_t kMaxBucketBytes = 600;

/// Appends the Git name of one path component: the name itself, or `~h<sha256>` if it is too long.
void append_git_name(std::string& out, std::string_view name);
[[nodiscard]] std::string git_name(std::string_view name);

/// Appends the name of the bucket that holds `name` in a fanned-out directory. Decimal numbers of
/// up to 9 digits are grouped by hundreds (`~12xx` for 1234). Other names use `~` followed by the
/// first two hexadecimal digits of their SHA-256.
void append_bucket_name(std::string& out, std::string_view name);
[[nodiscard]] std::string bucket_name(std::string_view name);

/// Returns true if append_git_name() produced this name by hashing a long name.
[[nodiscard]] bool is_hashed_name(std::string_view git_name) noexcept;
/// Returns true if this is a name that append_bucket_name() can produce.
[[nodiscard]] bool is_bucket_name(std::string_view git_name) noexcept;

/// Returns true for the directories that are always fanned out, regardless of size: /local/domain,
/// /vm and /local/domain/N/backend/K. `path` must be a canonical Xenstore path.
[[nodiscard]] bool is_always_fanned_out(std::string_view path) noexcept;

/// Returns whether a directory is fanned out in the tree of interest. Called for each ancestor with
/// its Git path ("" for the root) and its Xenstore path ("/" for the root).
using FanOutPredicate =
    std::function<bool(std::string_view git_directory, std::string_view directory)>;

/// Returns the Git path of the file or directory that represents a node. "/" maps to "", and the
/// special node "@name" maps to ".special/name".
[[nodiscard]] std::string git_path(std::string_view path, const FanOutPredicate& is_fanned_out);

}  // namespace vxs::store
