// The markers that stand in for values that the history does not contain
// (docs/reference/git-format.md, "Values").
#pragma once

#include <string>
#include <string_view>

#include "protocol/credentials.hh"

namespace vxs::store {

/// The placeholder for a redacted value. It is stored in blobs of mode 100755, where it cannot be
/// confused with an escaped value.
inline constexpr std::string_view kRedacted = protocol::kMask;
/// The placeholder for a value written by a guest that is over its history quota
/// (history_quota.hh).
inline constexpr std::string_view kOmitted = "<omitted>";

/// Escapes a complete value for a blob of mode 100755. The result contains no '<', so a marker that
/// a guest wrote cannot be mistaken for one that the history added.
[[nodiscard]] std::string escape_complete_value(std::string_view value);
/// True if a blob of mode 100755 with this text lacks all or part of the value.
[[nodiscard]] bool is_incomplete_value(std::string_view blob) noexcept;

}  // namespace vxs::store
