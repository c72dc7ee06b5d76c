// Merges several packs into one by copying their entries without recompressing them.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

/// Objects that occur in several inputs are copied once. Deltas remain deltas, and their base
/// distance is re-encoded if it has changed. A delta is expanded to a full object only if its chain
/// would exceed kMaxMergedDepth. Not thread-safe.
class PackMerger {
 public:
  static constexpr std::uint32_t kMaxMergedDepth = 2 * kMaxDeltaDepth;

  /// Uses 48 bytes of memory per input object, plus the buffer configured in `spool`.
  PackMerger(ObjectStore& objects, PackSpool spool);

  /// Reserves capacity for the total number of objects in the inputs.
  void reserve(std::size_t objects) { table_.reserve(objects); }
  /// Starts on the next input pack; `index` is the contents of its index file. Errors: kIo, or
  /// kDamaged if the pack is corrupt or was not written by vxenstored. After an error the merge
  /// must be discarded.
  [[nodiscard]] Result<void> begin(std::string name, std::unique_ptr<EnvFile> pack,
                                   std::string_view index);
  /// Copies entries, verifying their CRCs and subtracting their sizes from `budget`, until the
  /// budget is 0 or the input ends. Returns true at the end of the input. Errors: same as begin().
  [[nodiscard]] Result<bool> copy(std::uint64_t& budget);
  /// Syncs the data spilled so far, which shortens the sync in finish(). Error: kIo.
  [[nodiscard]] Result<void> sync();
  [[nodiscard]] Result<FinishedPack> finish();

 private:
  Result<PackEntry> copy_delta(const PackEntry& entry, std::string_view bytes,
                               std::uint64_t distance, std::size_t header_length,
                               std::uint64_t size, const PackEntry& base);
  Result<PackEntry> write_full_object(const PackEntry& entry);

  // The current input pack.
  struct Source {
    std::string name;
    std::unique_ptr<EnvFile> pack;
    std::vector<PackEntry> entries;  // sorted by offset
    std::size_t next = 0;            // index of the next entry to copy
    std::uint64_t end = 0;           // end offset of the last entry
  };
  Result<std::string_view> read(std::uint64_t offset, std::uint64_t size);
  Result<void> copy_entry(const PackEntry& entry, std::string_view bytes);

  ObjectStore& objects_;
  PackStream out_;
  Source source_;
  std::string window_;
  std::uint64_t window_offset_ = 0;
  PackTable table_;
};

}  // namespace vxs::store
