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
#include <vector>

#include "store/base/env.hh"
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
class KeepFreeEnv final : public Env {
 public:
  explicit KeepFreeEnv(Env& env) : env_(env) {}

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
  Result<std::unique_ptr<EnvMapping>> create_anonymous(std::size_t size) override {
    return env_.create_anonymous(size);
  }
  Result<std::string> read_file(const std::string& path) override { return env_.read_file(path); }
  Result<void> rename_file(const std::string& from, const std::string& to) override {
    return env_.rename_file(from, to);
  }
  Result<void> remove_file(const std::string& path) override { return env_.remove_file(path); }
  Result<void> link_file(const std::string& target, const std::string& path) override {
    return env_.link_file(target, path);
  }
  std::string link_target(const std::string& path) override { return env_.link_target(path); }
  Result<std::vector<std::string>> list_directory(const std::string& path) override {
    return env_.list_directory(path);
  }
  Result<void> make_directories(const std::string& path) override {
    return env_.make_directories(path);
  }
  Result<void> sync_directory(const std::string& path) override {
    return env_.sync_directory(path);
  }
  bool exists(const std::string& path) override { return env_.exists(path); }
  bool is_memory_file_system(const std::string& path) override {
    return env_.is_memory_file_system(path);
  }
  /// The returned `free` value excludes the space that is kept free.
  DiskSpace space(const std::string& path) override;
  std::uint64_t random_bits() override { return env_.random_bits(); }

 private:
  Env& env_;
  std::atomic<KeepFree> limit_{KeepFree{}};
  std::function<std::uint64_t()> reserved_;
  std::uint64_t last_rejected_bytes_ = 0;
};

}  // namespace vxs
