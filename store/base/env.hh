// The store's file system interface, modelled on LevelDB's Env. All writes go through it, so that a
// fault-injecting implementation (tests/support/store/fault_env.hh) can fail, tear, delay or lose
// writes and simulate a power failure.
//
// Implementations are thread-safe: the main, journal and checkpoint threads call them
// concurrently. Failures are returned as an Error with a host errno value. The only exception
// thrown is std::bad_alloc.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs {

/// An open file with positional reads and writes. The destructor closes it.
class EnvFile {
 public:
  virtual ~EnvFile() = default;
  /// Writes all of `data` at `offset`, retrying after short writes and EINTR.
  [[nodiscard]] virtual Result<void> write_at(std::uint64_t offset, std::string_view data) = 0;
  /// Reads `size` bytes at `offset` into `out`, which is resized. Reads fewer bytes only at the end
  /// of the file.
  [[nodiscard]] virtual Result<void> read_at(std::uint64_t offset, std::size_t size,
                                             std::string& out) = 0;
  /// Calls fdatasync(). After a failure, the state of all previously written data is unknown
  /// ("fsyncgate").
  [[nodiscard]] virtual Result<void> sync() = 0;
  /// Allocates disk blocks for [0, size), extending the file if necessary (posix_fallocate), so
  /// that later writes in that range cannot fail with ENOSPC.
  [[nodiscard]] virtual Result<void> preallocate(std::uint64_t size) = 0;
  /// Truncates the file to `size` bytes and frees the blocks beyond that.
  [[nodiscard]] virtual Result<void> truncate(std::uint64_t size) = 0;
  [[nodiscard]] virtual Result<std::uint64_t> size() = 0;
};

/// A shared, writable mapping of a file, used for segments on tmpfs.
/// The memory is preallocated, so writing to it cannot fault.
class EnvMapping {
 public:
  virtual ~EnvMapping() = default;
  [[nodiscard]] virtual std::span<std::byte> bytes() noexcept = 0;
  /// Removes the pages from this process's resident set. The contents are unchanged.
  virtual void release_page_tables() noexcept {}
};

/// The size of a file system in bytes. The default values mean that the size is unknown.
struct DiskSpace {
  std::uint64_t free = ~std::uint64_t{0};  ///< available to unprivileged processes
  std::uint64_t total = 0;
};

class Env {
 public:
  virtual ~Env() = default;
  /// Creates a new file (O_EXCL, mode 0600) for writing.
  [[nodiscard]] virtual Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) = 0;
  /// Opens an existing file, read-only unless `writable` is set.
  [[nodiscard]] virtual Result<std::unique_ptr<EnvFile>> open_file(const std::string& path,
                                                                   bool writable) = 0;
  /// Creates (O_EXCL, mode 0600), preallocates and maps a zero-filled file of `size` bytes. Leaves
  /// no file behind on failure.
  [[nodiscard]] virtual Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                                           std::size_t size) = 0;
  [[nodiscard]] virtual Result<std::string> read_file(const std::string& path) = 0;
  [[nodiscard]] virtual Result<void> rename_file(const std::string& from,
                                                 const std::string& to) = 0;
  [[nodiscard]] virtual Result<void> remove_file(const std::string& path) = 0;
  /// Returns the names in a directory, excluding "." and "..", in unspecified order.
  [[nodiscard]] virtual Result<std::vector<std::string>> list_directory(
      const std::string& path) = 0;
  /// Like mkdir -p, with mode 0700. Syncs the parent of each directory that it creates.
  [[nodiscard]] virtual Result<void> make_directories(const std::string& path) = 0;
  /// Calls fsync() on a directory. Use it after creating, renaming or removing entries.
  [[nodiscard]] virtual Result<void> sync_directory(const std::string& path) = 0;
  [[nodiscard]] virtual bool exists(const std::string& path) = 0;
  /// Returns true for tmpfs, ramfs and hugetlbfs, where writes to a mapping never block on
  /// writeback.
  [[nodiscard]] virtual bool is_memory_file_system(const std::string& path) = 0;
  /// Returns the current free and total space of the file system that contains `path`.
  [[nodiscard]] virtual DiskSpace space(const std::string& path) = 0;
  /// Returns 64 unpredictable bits (getrandom), used for segment nonces. The test implementation
  /// returns a counter.
  [[nodiscard]] virtual std::uint64_t random_bits() = 0;
};

/// Writes and syncs a file, first removing any file left at `path` by an earlier failure. Removes
/// the new file if it cannot be written completely.
[[nodiscard]] Result<void> write_file(Env& env, const std::string& path, std::string_view bytes);

/// Wraps a file that is already open. `name` is used in error messages.
[[nodiscard]] std::unique_ptr<EnvFile> make_posix_file(Descriptor fd, std::string name);

/// Returns the production Env. It is stateless, so one instance per process is enough.
[[nodiscard]] std::unique_ptr<Env> make_posix_env();

}  // namespace vxs
