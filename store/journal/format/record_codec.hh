// Encodes and decodes journal records. The protobuf wire format of record.proto is implemented by
// hand, to avoid copies.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory_resource>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/state/record.hh"
#include "store/tree/perm_set.hh"

namespace vxs::store {

/// Mirrors RecordType in record.proto.
enum class RecordType : std::uint16_t {
  kNone = 0,
  kCommit = 1,
  kConflict = 2,
  kStart = 3,
  kWatchAdded = 10,
  kWatchRemoved = 11,
  kConnectionReset = 12,
  kDomainDiscovered = 30,
  kDomainIntroduced = 31,
  kDomainRemoved = 32,
  kDomainShutdown = 33,
  kDomainTarget = 34,
  kQuotaSet = 40,
  kDomainFeatures = 41,
};

/// Encodes records in two steps, measure() and write(), so that the output can go directly to its
/// destination. Scratch buffers are reused, so there are no allocations after warm-up. Not
/// thread-safe.
class RecordEncoder {
 public:
  /// Sets `size` to the payload size in bytes. Returns false if the decoder would reject the
  /// record: a change lacks its path or required permissions, a kind is out of range, or a state
  /// change lacks its watch path or quota name.
  [[nodiscard]] bool measure(const Record& record, std::size_t& size);
  /// Writes exactly the measured number of bytes. REQUIRES: the last call to measure() was for the
  /// same, unmodified record and returned true.
  void write(const Record& record, char* out) const;

  [[nodiscard]] static RecordType type_of(const Record& record) noexcept;

 private:
  [[nodiscard]] bool measure_changes(std::span<const Change> changes, std::size_t& size);
  char* write_changes(char* out) const;
  [[nodiscard]] std::uint32_t list_number(const PermSet* set);
  [[nodiscard]] std::size_t measure_lists();

  /// A domid and its incarnation.
  using DomainInstance = std::pair<DomId, std::uint64_t>;
  /// Corresponds to the Change message in record.proto.
  struct EncodedChange {
    const Change* change;
    std::uint32_t list;           ///< 1-based index into lists_, or 0 if there is no list.
    std::uint32_t ancestors;      ///< Number of implicit ancestor changes that this one implies.
    std::uint32_t prefix_length;  ///< Length of the prefix shared with the previous path.
  };
  std::size_t origin_size_ = 0;        ///< Encoded size of the measured record's origin.
  std::vector<const PermSet*> lists_;  ///< Distinct permission lists, in order of first use.
  /// Index of lists_. Built only for records with many lists.
  std::unordered_map<const PermSet*, std::uint32_t> list_index_;
  std::string list_bytes_;              ///< The encoded entries of all lists.
  std::vector<std::size_t> list_ends_;  ///< End offset of each list in list_bytes_.
  /// Numbers assigned to the domains in the lists. Used only if the lists have many entries.
  std::map<DomainInstance, std::uint32_t> domains_;
  std::vector<EncodedChange> encoded_changes_;
};

/// Decodes records. A returned record is valid until the next call to decode(), and its views may
/// point into the payload. Must be used on the thread that owns the PermTable.
class RecordDecoder {
 public:
  explicit RecordDecoder(PermTable& perms) : perms_(perms) {}

  enum class Failure : std::uint8_t {
    kUnknownType,  ///< Written by a newer version. Skippable if the frame has kFrameMaySkip.
    kMalformed,    ///< Invalid in every version.
  };
  [[nodiscard]] Result<const Record*, Failure> decode(Seq seq, std::uint16_t type,
                                                      std::string_view payload);

 private:
  class Parser;
  PermTable& perms_;
  Record record_;
  std::vector<Change> changes_;
  std::vector<std::uint32_t> list_numbers_;
  std::vector<PermRef> lists_;
  std::vector<protocol::PermEntry> entries_;
  /// Domains that the record's permission lists refer to, in order of first use.
  std::vector<protocol::PermEntry> domains_;
  std::pmr::monotonic_buffer_resource paths_;  ///< Storage for paths rebuilt from a shared prefix.
};

}  // namespace vxs::store
