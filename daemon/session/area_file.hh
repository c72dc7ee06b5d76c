// The memory that backs the session area: a sealed, sparse memfd.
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
  /// Creates a zero-filled file of `size` bytes without allocating pages. Fails if memory or
  /// descriptors are exhausted, or if `size` exceeds RLIMIT_FSIZE.
  [[nodiscard]] static Result<AreaFile> create(std::uint64_t size);
  /// Takes over a file created by a previous process. Fails if `fd` is not a sealed memfd: an
  /// unsealed file could shrink and cause SIGBUS.
  [[nodiscard]] static Result<AreaFile> adopt(Descriptor fd);

  AreaFile(AreaFile&& other) noexcept;
  AreaFile& operator=(AreaFile&&) = delete;
  AreaFile(const AreaFile&) = delete;
  AreaFile& operator=(const AreaFile&) = delete;
  ~AreaFile();

  [[nodiscard]] int fd() const noexcept { return fd_.get(); }
  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  /// Maps the first `length` bytes for the lifetime of this object. Call it once, before at().
  /// Fails if address space (RLIMIT_AS) is exhausted.
  [[nodiscard]] Result<void> map_front(std::uint64_t length);
  [[nodiscard]] char* at(std::uint64_t offset) const noexcept { return base_ + offset; }

  /// Allocates pages for [offset, offset + length), so that stores to the range cannot raise
  /// SIGBUS. Returns false if out of memory.
  [[nodiscard]] bool reserve(std::uint64_t offset, std::uint64_t length) const noexcept;
  /// Frees the pages of [offset, offset + length). The range then reads as zeroes.
  void release_pages(std::uint64_t offset, std::uint64_t length) const noexcept;
  /// Changes the length of a separate mapping of the bytes at `offset`, and returns its address,
  /// which changes only if the mapping grows. A length of 0 means no mapping, with the address
  /// nullptr. On failure, returns nullptr and leaves the old mapping intact.
  [[nodiscard]] char* remap(char* address, std::uint64_t offset, std::uint64_t old_length,
                            std::uint64_t new_length) const noexcept;

 private:
  AreaFile(Descriptor fd, std::uint64_t size) noexcept : fd_(std::move(fd)), size_(size) {}

  Descriptor fd_;
  std::uint64_t size_;
  char* base_ = nullptr;
  std::uint64_t mapped_ = 0;  ///< the length of the mapping at base_
};

}  // namespace vxs::daemon
