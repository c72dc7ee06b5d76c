// Reads a checkpoint file block by block, verifying each checksum before passing the block on.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/journal/format/checkpoint_format.hh"

namespace vxs::store {

/// Result of a BlockVisitor.
enum class BlockResult : std::uint8_t {
  kAccepted,
  kMalformed,  ///< The checksum is correct, but the contents are invalid.
  kUnknown,    ///< An unknown section that must not be skipped.
};
using BlockVisitor =
    std::function<BlockResult(const BlockHeader& header, std::string_view payload)>;

/// Calls `visit` for every block in file order, finishing with the end block. The payload is valid
/// only during the call. Errors: kIo, kDamaged, kUnsupportedVersion.
[[nodiscard]] Result<CheckpointMeta> scan_checkpoint(Env& env, const std::string& path,
                                                     const BlockVisitor& visit);

}  // namespace vxs::store
