// Handles segments and checkpoints that cannot be read. A media error is treated as data
// corruption, like a flipped bit, rather than as a fatal I/O error.
#pragma once

#include <cstdint>
#include <limits>
#include <string>

#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs::store {

/// Returns the error (kRejected) for a file written by an incompatible vxenstored.
[[nodiscard]] tl::unexpected<Error> unsupported_format(const std::string& path,
                                                       const std::string& cause);

/// Returns true if a read failed because the data is lost (EIO, EBADMSG or EUCLEAN), as opposed to
/// an error that prevented the attempt.
[[nodiscard]] bool is_unreadable(const Error& error) noexcept;

/// Reads up to `max_bytes` from the start of a file. Unreadable pages are filled with 0xFF, so that
/// they fail checksum verification and are not mistaken for unwritten space.
[[nodiscard]] Result<std::string> read_tolerating_errors(
    Env& env, const std::string& path,
    std::uint64_t max_bytes = std::numeric_limits<std::uint64_t>::max());

}  // namespace vxs::store
