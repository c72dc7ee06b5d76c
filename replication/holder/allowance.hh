// Divides one size limit between the copies on a file system. This does no I/O.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace vxs::replication {

/// A shortage of free space does not shrink a copy below this, so that a disk that another program
/// has filled does not cost a dead host's last changes.
inline constexpr std::uint64_t kProtectedCopyBytes = std::uint64_t{16} << 20;

struct Allowance {
  std::uint64_t bytes = 0;  ///< the size to which a copy may grow or must shrink, which can be 0
  bool is_frozen = false;   ///< the space is reserved, so the copy may keep it but not grow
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

  /// Each copy is entitled to an equal share, and the larger ones divide what the smaller ones
  /// leave.
  [[nodiscard]] Allowance allowance(const std::string& host) const;
};

}  // namespace vxs::replication
