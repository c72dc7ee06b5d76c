// Validates the pack of a report before libgit2 or Git reads it.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "store/base/result.hh"

namespace vxs::tools {

inline constexpr std::size_t kMaxReportPackBytes = std::size_t{128} << 20U;

/// Returns the index of `pack`, computed from its objects. Fails with kDamaged if the pack is
/// malformed, if a tree precedes one of its entries, or if an object, a delta chain, a tree with
/// all its descendants or the whole pack expands beyond a fixed limit.
[[nodiscard]] Result<std::string> index_report_pack(std::string_view pack);

}  // namespace vxs::tools
