// The output buffer for a pack under construction. Small packs stay in memory; larger ones spill to
// a temporary file. Not thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"

namespace vxs::store {

/// Configures where and when a PackStream spills to disk.
struct PackSpool {
  Env* env = nullptr;  ///< nullptr: never spill
  std::string path;    ///< the spool file; an existing file is replaced
  std::size_t memory = 16U << 20U;
  bool sync = false;  ///< fsync in finish()
};

/// Returns the SHA-1 of the first `size` bytes of `file`. `name` is for error messages. Error: kIo.
[[nodiscard]] Result<ObjectId> digest_file(EnvFile& file, const std::string& name,
                                           std::uint64_t size, ObjectHasher& hasher);

class PackStream {
 public:
  /// Creates an empty pack.
  explicit PackStream(PackSpool spool = {});
  ~PackStream();
  PackStream(PackStream&&) noexcept = default;
  PackStream& operator=(PackStream&&) noexcept = default;

  /// The in-memory end of the pack. Append one complete entry to it, then call spill_if_large().
  [[nodiscard]] std::string& tail() noexcept { return tail_; }
  /// Offset of the next byte.
  [[nodiscard]] std::uint64_t size() const noexcept { return tail_offset_ + tail_.size(); }
  /// Moves the buffered data to the spool file if it exceeds the memory limit. After an error the
  /// data stays in memory until finish() retries.
  void spill_if_large();
  /// The error from the last spill, if any. finish() retries the write.
  [[nodiscard]] const std::optional<Error>& failure() const noexcept { return failure_; }
  /// Syncs the spool file if PackSpool::sync is set. After an error the stream must be discarded.
  [[nodiscard]] Result<void> sync();
  /// Returns at least `size` bytes starting at `offset`, or nullopt if the spool file cannot be
  /// read. The result may point into `buffer`. REQUIRES: an entry of at least `size` bytes starts
  /// at `offset`.
  [[nodiscard]] std::optional<std::string_view> read(std::uint64_t offset, std::size_t size,
                                                     std::string& buffer) const;
  /// Returns true if the entry at `offset` has not been spilled.
  [[nodiscard]] bool in_memory(std::uint64_t offset) const noexcept {
    return offset >= tail_offset_;
  }

  struct Finished {
    /// The pack without its trailing checksum; empty if it was spooled. Valid until the stream
    /// changes.
    std::string_view bytes;
    std::string spool_path;  ///< path of the complete pack file if it was spooled, otherwise empty
    std::uint64_t size = 0;
    ObjectId checksum;
  };
  /// Completes the header and checksum for the current contents. The stream remains usable. Error:
  /// kIo.
  [[nodiscard]] Result<Finished> finish(std::uint32_t objects, ObjectHasher& hasher);
  /// Starts a new, empty pack. Deletes the spool file unless the caller has renamed it.
  void reset();
  /// Frees the buffer left over from earlier packs. REQUIRES: nothing was appended since reset().
  void shrink() noexcept;

 private:
  Result<void> spill();

  PackSpool spool_;
  std::string tail_;
  std::uint64_t tail_offset_ = 0;
  std::unique_ptr<EnvFile> file_;
  std::optional<Error> failure_;
};

}  // namespace vxs::store
