// Divides one size limit between the copies on a file system. This does no I/O.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace vxs::replication {

/// Other copies that exceed their shares do not shrink a copy below this.
inline constexpr std::uint64_t kProtectedCopyBytes = std::uint64_t{16} << 20;

struct Allowance {
  std::uint64_t bytes = 0;  ///< the size to which a copy may grow or must shrink, which can be 0
  bool is_frozen = false;   ///< the copy may keep its contents, but not grow
};

struct CopySpace {
  struct Usage {
    std::uint64_t bytes = 0;
    std::uint64_t wanted_bytes = 0;  ///< 0 if it is unknown
  };
  std::map<std::string, Usage> copies{};  ///< by host, including those that are yet to be fetched
  std::uint64_t limit = 0;                ///< 0 means unlimited
  std::uint64_t free_bytes = 0;
  std::uint64_t reserved_bytes = 0;  ///< must remain free

  [[nodiscard]] bool is_low() const { return free_bytes < reserved_bytes; }
  /// Each copy is entitled to an equal share, and the larger ones divide what the smaller ones
  /// leave. Low space only freezes a copy, because a dead host cannot supply its changes again.
  [[nodiscard]] Allowance allowance(const std::string& host) const;
};

}  // namespace vxs::replication
