// Merges several packs into one by copying their entries. Compresses the commits of small packs.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

/// Objects that occur in several inputs are copied once. Deltas remain deltas, and their base
/// distance is re-encoded if it has changed. A delta is expanded to a full object only if its chain
/// would exceed kMaxMergedDepth. Not thread-safe.
///
/// Object IDs are never all in memory. The input indexes are sorted, so they are read in slices:
/// once to find the duplicates, and once to write the new index. A merge needs 9 bytes per object,
/// up to 20 bytes per object of the current input, and the buffer configured in the spool.
class PackMerger {
 public:
  static constexpr std::uint32_t kMaxMergedDepth = 2 * kMaxDeltaDepth;

  /// `stems` are the paths of the inputs, without ".pack" or ".idx". They are opened through
  /// `spool.env`, which must be set.
  PackMerger(ObjectStore& objects, PackSpool spool, const std::vector<std::string>& stems);

  /// Copies entries, verifying their CRCs and subtracting their sizes from `budget`, until the
  /// budget is 0. Returns true at the end of the last input. Errors: kIo, or kDamaged if
  /// last_input() is incomplete, is corrupt or was not written by vxenstored. After an error the
  /// merge must be discarded.
  [[nodiscard]] Result<bool> copy(std::uint64_t& budget);
  /// The position in `stems` of the input that was read last.
  [[nodiscard]] std::size_t last_input() const noexcept { return last_input_; }
  /// Syncs the data spilled so far, which shortens the sync in finish(). Error: kIo.
  [[nodiscard]] Result<void> sync() { return out_.sync(); }
  /// The result refers to this object. REQUIRES: copy() has returned true.
  [[nodiscard]] Result<FinishedPack> finish();

 private:
  // The objects of all inputs are numbered consecutively, in the order of the inputs' indexes.
  struct Input {
    std::string stem;
    std::uint32_t first = 0;                  // the number of its first object
    std::array<std::uint32_t, 257> fanout{};  // the number of IDs whose first byte is less than i
    [[nodiscard]] std::uint32_t count() const noexcept { return fanout.back(); }
  };
  struct Object {
    // The offset in the output, or 0 until it is copied. For a duplicate, the original's number.
    std::uint32_t offset = 0;
    std::uint32_t crc = 0;
  };
  struct Source {
    std::uint32_t offset = 0;  // in the current input
    std::uint32_t number = 0;
  };
  using SliceVisitor = std::function<Result<void>(std::span<const NumberedId>)>;

  [[nodiscard]] tl::unexpected<Error> corrupt(std::string_view problem) const;
  Result<std::unique_ptr<EnvFile>> open(std::size_t input, std::string_view suffix);
  /// Reads exactly `size` bytes of an input's index.
  Result<std::string> read_index(std::size_t input, std::uint64_t offset, std::size_t size);
  Result<ObjectId> read_id(std::uint32_t number);
  /// Passes the IDs of all inputs to `visit`, sorted by ID and then by number.
  Result<void> for_each_slice(const SliceVisitor& visit);
  Result<void> find_duplicates();
  Result<void> open_next_input();
  Result<std::string_view> read(std::uint64_t offset, std::uint64_t size);
  Result<void> copy_entry(const Source& source, std::string_view bytes);
  /// Returns the number of the copied object that is `distance` bytes before the current entry.
  Result<std::uint32_t> find_base(std::uint64_t distance);
  Result<void> write_index(EnvFile& file, const ObjectId& pack_checksum);

  ObjectStore& store_;
  Env& env_;
  PackStream out_;
  std::vector<Input> inputs_;
  std::size_t opened_inputs_ = 0, last_input_ = 0;
  std::vector<Object> objects_;       // by number
  std::vector<std::uint8_t> depths_;  // by number: the length of the delta chain, or kDuplicate
  std::uint32_t unique_count_ = 0;

  // The current input.
  std::unique_ptr<EnvFile> pack_;
  std::vector<Source> sources_;  // sorted by offset
  std::size_t next_source_ = 0;
  std::uint64_t pack_end_ = 0;  // the end of the last entry
  std::string window_;
  std::uint64_t window_offset_ = 0;
};

}  // namespace vxs::store
