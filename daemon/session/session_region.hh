// The overflow memory of a slot's input, output or transaction log: a range of the area's file that
// is allocated and mapped only while the data does not fit in the slot's inline buffer.
#pragma once

#include <cstdint>
#include <vector>

#include "daemon/session/area_file.hh"

namespace vxs::daemon {

/// A region manages only memory. Its owner must stop referring to bytes, with a single store,
/// before it lets the region free them. Sizes are in bytes. Not thread-safe.
class SessionRegion {
 public:
  /// The state that all regions of an area share.
  struct Pool {
    const AreaFile& file;
    /// Unused regions that retain pages, oldest first. A connection with repeated bursts thus needs
    /// no system calls, and the memory of idle connections is bounded for the whole area.
    std::vector<SessionRegion*> spare{};
    bool is_adopting = false;  ///< Regions that are not mapped yet may contain data.
  };
  /// The maximum number of spare regions in a pool, and the maximum size of each.
  static constexpr std::size_t kMaxSpare = 64;
  static constexpr std::uint64_t kSpareBytes = 64 * 1024;

  /// Uses at most `max_size` bytes at `offset` in the file. `pool` must outlive the region.
  SessionRegion(Pool& pool, std::uint64_t offset, std::uint64_t max_size) noexcept
      : pool_(pool), offset_(offset), max_size_(max_size) {}
  /// Unmaps the region, but leaves its content in the file for the next process.
  ~SessionRegion();
  SessionRegion(const SessionRegion&) = delete;
  SessionRegion& operator=(const SessionRegion&) = delete;

  [[nodiscard]] std::uint64_t offset() const noexcept { return offset_; }
  /// The first size() bytes are mapped and backed by pages. reserve() may change the address.
  [[nodiscard]] char* data() const noexcept { return data_; }
  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }

  /// Takes the region into use and extends it to at least `size` bytes. Returns false and changes
  /// nothing if out of memory. REQUIRES: size <= max_size.
  [[nodiscard]] bool reserve(std::uint64_t size) noexcept {
    return (size <= size_ && !is_spare_) || acquire(size);
  }
  /// Frees everything after the first `keep` bytes. REQUIRES: `keep` is a multiple of kPage.
  void shrink(std::uint64_t keep) noexcept;
  /// Ends the use of the region. It retains up to `keep` bytes until newer spare regions displace
  /// it.
  void retire(std::uint64_t keep = kSpareBytes) noexcept;

 private:
  [[nodiscard]] bool acquire(std::uint64_t size) noexcept;
  [[nodiscard]] bool grow(std::uint64_t size) noexcept;
  void leave_pool() noexcept;

  Pool& pool_;
  std::uint64_t offset_;
  std::uint64_t max_size_;
  char* data_ = nullptr;
  std::uint64_t size_ = 0;
  bool is_spare_ = false;  ///< listed in Pool::spare
};

}  // namespace vxs::daemon
