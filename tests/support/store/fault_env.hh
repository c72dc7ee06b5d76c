// The Env for tests. It injects I/O errors, torn writes and power cuts, and keeps its files on a
// simulated disk in memory, in a real file system, or in both.
//
// A simulated file has two versions: the cached contents that readers see, and the contents on
// the simulated disk. sync() and sync_directory() make cached data and directory entries durable.
// power_cut() reverts to the durable state plus a random subset of the unsynced changes.
// Thread-safe, like every Env.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "store/base/env.hh"

namespace vxs::store::test {

/// Bit mask of the operations that can be made to fail.
enum Op : unsigned {
  kCreate = 1,
  kWrite = 2,
  kSync = 4,
  kPreallocate = 8,
  kMap = 16,
  kRename = 32,
  kRemove = 64,
  kSyncDirectory = 128,
  kTruncate = 256,
  kRead = 512,
  kMakeDirectory = 1024,  ///< only with real files
  kAnyModification = kCreate | kWrite | kSync | kPreallocate | kMap | kRename | kRemove |
                     kSyncDirectory | kTruncate | kMakeDirectory,
};

class FaultEnv final : public Env {
 public:
  /// Uses a simulated disk, on which every directory exists.
  explicit FaultEnv(std::uint64_t seed);
  FaultEnv() : FaultEnv(1) {}
  /// Uses the files of `real`, which must outlive the result. There is no simulated disk.
  [[nodiscard]] static FaultEnv wrapping(Env& real);
  /// Uses a simulated disk and repeats each change in `real`, where other programs can read it.
  /// All files must be in subdirectories of the empty directory `root`. Mappings are not supported.
  [[nodiscard]] static FaultEnv mirroring(Env& real, std::string root, std::uint64_t seed);

  /// Makes the `nth` operation of a type in `ops` fail with errno `code`, counting from 1 and
  /// starting now. If `sticky` is true, all later operations of these types fail too. A failing
  /// write stores a random prefix of its data.
  void fail(unsigned ops, std::uint64_t nth, int code, bool sticky);
  /// Lets `index` modifications succeed, and makes the next `count` fail with ENOSPC.
  void fail_at(std::uint64_t index, std::uint64_t count = UINT64_MAX);
  void clear_faults();
  /// Returns true if a fault has been triggered since the last call to fail() or fail_at().
  [[nodiscard]] bool fault_triggered() const;
  /// Sets the result of space() without enforcing it. By default, the space is unknown.
  void set_space(DiskSpace space);

  /// Optional hooks, which may use this object. Set them before other threads use it.
  std::function<void(const std::string& path)> before_create;
  std::function<void(const std::string& new_path)> after_rename;

  // The functions from here to names() require a simulated disk.

  /// Limits the total size of all files. Exceeding the limit fails with ENOSPC. 0 means unlimited.
  void set_capacity(std::uint64_t bytes);

  /// Simulates a process crash: all further I/O fails and has no effect. Call thaw() after
  /// destroying the objects that belonged to the crashed process.
  void freeze();
  void thaw();
  /// Simulates a power cut. Unsynced data (in 512-byte sectors), file sizes and directory entries
  /// are each kept or lost at random. If `keep_some` is false, all of them are lost. Existing file
  /// handles and mappings become invalid. A mirror is reset to the result, and can also lose
  /// unsynced directories.
  void power_cut(bool keep_some = true);
  /// Makes the subdirectories of `path` in a mirror durable. The real make_directories() calls
  /// fsync() directly, so the test must intercept those calls and report them here.
  void note_directory_sync(const std::string& path);

  /// XORs one byte of a file with `bits`, in both the cached and the durable contents.
  void damage(const std::string& path, std::uint64_t offset, unsigned char bits = 0x40);
  /// Makes all later reads of the sector that contains `offset` fail with EIO.
  void make_unreadable(const std::string& path, std::uint64_t offset);
  /// Creates or replaces a file and makes it durable.
  void put_file(const std::string& path, std::string contents);
  [[nodiscard]] std::string contents(const std::string& path) const;
  [[nodiscard]] std::vector<std::string> names() const;  ///< full paths of all files, sorted

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override;
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override;
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override;
  Result<std::string> read_file(const std::string& path) override;
  Result<void> rename_file(const std::string& from, const std::string& to) override;
  Result<void> remove_file(const std::string& path) override;
  Result<std::vector<std::string>> list_directory(const std::string& path) override;
  Result<void> make_directories(const std::string& path) override;
  Result<void> sync_directory(const std::string& path) override;
  bool exists(const std::string& path) override;
  bool is_memory_file_system(const std::string& path) override;
  /// Returns the free space within the limit given to set_capacity(), if there is one.
  DiskSpace space(const std::string& path) override;
  std::uint64_t random_bits() override;

  struct State;

 private:
  std::shared_ptr<State> state_;
};

}  // namespace vxs::store::test
