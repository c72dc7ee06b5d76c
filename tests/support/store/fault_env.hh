// An in-memory Env for tests that injects I/O errors, torn writes and power cuts.
//
// Every file has two versions: the cached contents that readers see, and the durable contents on
// the simulated disk. sync() and sync_directory() make cached data and directory entries durable.
// power_cut() reverts to the durable state plus a random subset of the unsynced changes.
// Thread-safe, like every Env.
#pragma once

#include <cstdint>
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
  kAnyModification = kCreate | kWrite | kSync | kPreallocate | kMap | kRename | kRemove |
                     kSyncDirectory | kTruncate,
};

class FaultEnv final : public Env {
 public:
  explicit FaultEnv(std::uint64_t seed = 1);
  ~FaultEnv() override;

  /// Makes the `nth` operation of a type in `ops` fail with errno `code`, counting from 1 and
  /// starting now. If `sticky` is true, all later operations of these types fail too. A failing
  /// write stores a random prefix of its data.
  void fail(unsigned ops, std::uint64_t nth, int code, bool sticky);
  void clear_faults();
  /// Returns true if a fault has been triggered since the last call to fail().
  [[nodiscard]] bool fault_triggered() const;
  /// Returns the number of modifying operations so far.
  [[nodiscard]] std::uint64_t operations() const;

  /// Limits the total size of all files. Exceeding the limit fails with ENOSPC. 0 means unlimited.
  void set_capacity(std::uint64_t bytes);

  /// Simulates a process crash: all further I/O fails and has no effect. Call thaw() after
  /// destroying the objects that belonged to the crashed process.
  void freeze();
  void thaw();
  /// Simulates a power cut. Unsynced data (in 512-byte sectors), file sizes and directory entries
  /// are each kept or lost at random. If `keep_some` is false, all of them are lost. Existing file
  /// handles and mappings become invalid.
  void power_cut(bool keep_some = true);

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
  /// Returns the free space within the limit given to set_capacity().
  DiskSpace space(const std::string& path) override;
  std::uint64_t random_bits() override;

  struct State;

 private:
  std::shared_ptr<State> state_;
};

}  // namespace vxs::store::test
