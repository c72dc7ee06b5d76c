// An Env wrapper that maintains a minimum of free disk space, so that the growing history cannot
// fill the disk for other programs.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "store/base/env_wrapper.hh"
#include "store/base/result.hh"

namespace vxs {

/// The amount of space to keep free: `percent` of the file system or `mib` MiB, whichever is
/// smaller.
struct KeepFree {
  std::uint32_t percent = 5;
  std::uint32_t mib = 1024;

  [[nodiscard]] std::uint64_t bytes(const DiskSpace& space) const noexcept {
    return std::min(space.total / 100 * percent, std::uint64_t{mib} << 20);
  }
  friend bool operator==(const KeepFree&, const KeepFree&) = default;
};

/// Forwards to another Env, but fails a write with ENOSPC if it would leave less free space than
/// KeepFree requires. Removing, renaming and reading are unaffected. Free space is checked before
/// every write, so even a single large write cannot cross the limit.
class KeepFreeEnv final : public EnvWrapper {
 public:
  explicit KeepFreeEnv(Env& env) : EnvWrapper(env) {}

  /// Changes the limit, starting with the next write. Thread-safe.
  void set_limit(KeepFree limit) noexcept { limit_.store(limit, std::memory_order_relaxed); }
  [[nodiscard]] KeepFree limit() const noexcept { return limit_.load(std::memory_order_relaxed); }
  /// Keeps an additional `bytes()` bytes free. The function is called for every check, because
  /// another part of the daemon may need that space at any time. Call this before the first write.
  void reserve(std::function<std::uint64_t()> bytes) { reserved_ = std::move(bytes); }
  /// Returns the total number of bytes to keep free on a file system of the given size.
  [[nodiscard]] std::uint64_t min_free_bytes(const DiskSpace& space) const {
    return limit().bytes(space) + (reserved_ ? reserved_() : 0);
  }

  /// Fails with ENOSPC if writing `bytes` more bytes at `path` would cross the limit.
  [[nodiscard]] Result<void> check(const std::string& path, std::uint64_t bytes);
  /// Returns the size of the last write that check() rejected, or 0 if there was none. Writer
  /// thread only.
  [[nodiscard]] std::uint64_t last_rejected_bytes() const noexcept { return last_rejected_bytes_; }

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override;
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override;
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override;
  /// The returned `free` value excludes the space that is kept free.
  DiskSpace space(const std::string& path) override;

 private:
  std::atomic<KeepFree> limit_{KeepFree{}};
  std::function<std::uint64_t()> reserved_;
  std::uint64_t last_rejected_bytes_ = 0;
};

}  // namespace vxs
