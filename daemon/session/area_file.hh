// The memory that backs the session area: a sealed, sparse memfd that is mapped in full.
#pragma once

#include <cstdint>
#include <string>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Owns the memfd and its mapping. Offsets and lengths are in bytes. Moving the object does not
/// change the mapped address. Not thread-safe.
class AreaFile {
 public:
  /// Creates a zero-filled file of `size` bytes without allocating pages. Fails if memory,
  /// descriptors or address space (RLIMIT_AS) are exhausted.
  [[nodiscard]] static Result<AreaFile> create(std::uint64_t size);
  /// Maps a file created by a previous process. Fails if address space is exhausted, or if `fd` is
  /// not a sealed memfd: an unsealed file could shrink and cause SIGBUS.
  [[nodiscard]] static Result<AreaFile> adopt(Descriptor fd);

  AreaFile(AreaFile&& other) noexcept;
  AreaFile& operator=(AreaFile&&) = delete;
  AreaFile(const AreaFile&) = delete;
  AreaFile& operator=(const AreaFile&) = delete;
  ~AreaFile();

  [[nodiscard]] int fd() const noexcept { return fd_.get(); }
  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  [[nodiscard]] char* at(std::uint64_t offset) const noexcept { return base_ + offset; }

  /// Allocates pages for [offset, offset + length), so that stores to the range cannot raise
  /// SIGBUS. Returns false if out of memory.
  [[nodiscard]] bool reserve(std::uint64_t offset, std::uint64_t length) const noexcept;
  /// Frees the pages of [offset, offset + length). The range then reads as zeroes.
  void release_pages(std::uint64_t offset, std::uint64_t length) const noexcept;
  /// Excludes everything from `offset` onwards from core dumps, which would otherwise contain
  /// terabytes of zeroes.
  void exclude_from_core_dumps(std::uint64_t offset) const noexcept;

 private:
  AreaFile(Descriptor fd, char* base, std::uint64_t size) noexcept
      : fd_(std::move(fd)), base_(base), size_(size) {}
  [[nodiscard]] static Result<AreaFile> map(Descriptor fd, std::uint64_t size);

  Descriptor fd_;
  char* base_;
  std::uint64_t size_;
};

}  // namespace vxs::daemon
