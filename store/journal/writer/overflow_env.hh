// Keeps the journal writable while its file system is full (docs/explanation/architecture.md,
// "Journal overflow").
//
// A journal file that does not fit in its directory is stored in the overflow area instead: a
// sparse memfd that the supervisor holds, and that therefore survives a crash as a tmpfs file does.
// docs/internals/journal-format.md describes its layout. It uses no memory while it is empty.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/base/env_wrapper.hh"
#include "store/base/result.hh"

namespace vxs::store {

/// Presents the files of the overflow area as if they were in the journal directory. Calls for
/// other directories are forwarded unchanged. Thread-safe, except for attach().
class OverflowEnv final : public EnvWrapper {
 public:
  /// Nothing overflows before attach(). Open files and mappings may outlive this object. `marker`
  /// is an existing file, whose size is set to 1 while the area holds files. That needs no free
  /// space.
  OverflowEnv(Env& target, std::string journal_directory, std::string marker = {});
  ~OverflowEnv() override;

  /// Starts using `area`, the descriptor() of a previous daemon, or a new area if `area` is empty.
  [[nodiscard]] Result<void> attach(Descriptor area);
  /// Returns the area's descriptor, which remains owned by this object, or -1 before attach().
  [[nodiscard]] int descriptor() const noexcept;

  /// Returns true if a previous daemon left files in an area that no longer exists.
  [[nodiscard]] bool has_lost_files();
  /// Resets has_lost_files().
  void forget_lost_files();

  /// Returns the paths of the files in the area.
  [[nodiscard]] std::vector<std::string> files() const;
  /// Returns the total size of those files.
  [[nodiscard]] std::uint64_t bytes() const;
  /// Returns true if the area holds files, and the directory has ample space for all of them.
  [[nodiscard]] bool can_move_back();
  /// Moves a file from the area to the directory. Does nothing if it is not in the area. On error,
  /// it stays there. REQUIRES: the file is not modified again.
  [[nodiscard]] Result<void> move_back(const std::string& path);

  /// A read-only descriptor, and the position at which a file starts in it.
  struct Extent {
    Descriptor file;
    std::uint64_t offset = 0;
  };
  /// Opens a file of the area for another process, which reads it with read_extent(). Returns
  /// nullopt if the file is not in the area. Unlike an open file, an extent loses its contents when
  /// the file is removed or moved back.
  [[nodiscard]] std::optional<Extent> share(const std::string& path) const;

  Result<std::unique_ptr<EnvFile>> create_file(const std::string& path) override;
  Result<std::unique_ptr<EnvFile>> open_file(const std::string& path, bool writable) override;
  Result<std::unique_ptr<EnvMapping>> create_mapping(const std::string& path,
                                                     std::size_t size) override;
  Result<std::string> read_file(const std::string& path) override;
  Result<void> rename_file(const std::string& from, const std::string& to) override;
  Result<void> remove_file(const std::string& path) override;
  Result<std::vector<std::string>> list_directory(const std::string& path) override;
  bool exists(const std::string& path) override;

 private:
  struct TableEntry;
  struct Area;
  class Slot;
  class SlotFile;
  class SlotMapping;
  class GrowingFile;

  [[nodiscard]] bool may_overflow(const std::string& path) const;
  /// Returns true if the directory can take `bytes` and still leave space for other programs.
  [[nodiscard]] bool has_space(std::uint64_t bytes);
  [[nodiscard]] std::shared_ptr<Slot> find(const std::string& path) const;
  /// Adds an empty file to the area.
  [[nodiscard]] Result<std::shared_ptr<Slot>> add(const std::string& path);
  /// Removes a file from the area. Returns false if it was not there.
  bool drop(const std::string& path);
  void set_marker(bool is_set);

  const std::string prefix_;  ///< the journal directory, followed by a slash
  const std::string marker_;
  std::shared_ptr<Area> area_;
  mutable std::mutex mutex_;
  std::map<std::string, std::shared_ptr<Slot>> files_;  ///< by path; guarded by mutex_
};

/// Returns a read-only file that starts at `extent.offset`. Its size() is only an upper bound.
[[nodiscard]] std::unique_ptr<EnvFile> read_extent(OverflowEnv::Extent extent);

}  // namespace vxs::store
