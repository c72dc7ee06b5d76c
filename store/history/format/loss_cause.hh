// The reasons why a period can be missing from the history.
#pragma once

#include <cstdint>

namespace vxs::store {

enum class LossCause : std::uint8_t {
  kUnknown,
  // Changes that were recorded, and then removed.
  kMaxSize,
  kMaxAge,
  kRedaction,  ///< `vxs redact`.
  kDamage,
  // Changes that were never recorded.
  kLowDiskSpace,
  kDisabled,
  kUncleanShutdown,
};

}  // namespace vxs::store
