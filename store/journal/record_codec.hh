// Records to bytes and back: the protobuf wire format of record.proto, by hand.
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

#include "store/perm_set.hh"
#include "store/record.hh"

#include <tl/expected.hpp>

namespace vxs::store {

/// record.proto's RecordType.
enum class RecordType : std::uint16_t {
  kNone = 0,
  kCommit = 1,
  kConflict = 2,
  kStart = 3,
  kWatchAdded = 10,
  kWatchRemoved = 11,
  kConnectionReset = 12,
  kDomainKnown = 30,
  kDomainIntroduced = 31,
  kDomainGone = 32,
  kDomainShutdown = 33,
  kDomainTarget = 34,
  kQuotaSet = 40,
  kDomainFeatures = 41,
};

/// Encodes one record after the other, in two steps so that the bytes go straight to
/// their place. Keeps its scratch memory: no allocation once warm. One thread at a time.
class RecordEncoder {
 public:
  /// The payload's size, or nothing for a record that could not be read back (a change without a
  /// path or permissions where its kind needs them, a kind out of range, a state change
  /// without the name it is about).
  [[nodiscard]] bool measure(const Record& record, std::size_t& size);
  /// Writes exactly the measured bytes. The last measure() must have been of the same, unchanged
  /// record, and have returned true.
  void write(const Record& record, char* out) const;

  [[nodiscard]] static RecordType type_of(const Record& record) noexcept;

 private:
  [[nodiscard]] bool measure_changes(std::span<const Change> changes, std::size_t& size);
  char* write_changes(char* out) const;
  [[nodiscard]] std::uint32_t list_number(const PermSet* set);
  [[nodiscard]] std::size_t measure_lists();

  /// A domid, and which of its domains.
  using Life = std::pair<DomId, std::uint64_t>;
  /// record.proto's Change.
  struct Step {
    const Change* change;
    std::uint32_t list;    ///< 1 + index into lists_; 0 for none
    std::uint32_t above;   ///< how many changes before it are the same, done to the nodes above
    std::uint32_t shared;  ///< bytes that its path has in common with the last step's
  };
  std::size_t origin_size_ = 0;        ///< of the record that was measured
  std::vector<const PermSet*> lists_;  ///< distinct lists in order of first use
  std::unordered_map<const PermSet*, std::uint32_t> numbers_;  ///< of lists_, if there are many
  std::string list_bytes_;                                     ///< the lists' entries, encoded
  std::vector<std::size_t> list_ends_;                         ///< of each list, in list_bytes_
  std::map<Life, std::uint32_t> lives_;  ///< numbers of those in the lists, if there are many
  std::vector<Step> steps_;
};

/// Decodes one record after the other. What it gave out (its views point into the payload)
/// is valid until the next decode(). One thread, the PermTable's.
class RecordDecoder {
 public:
  explicit RecordDecoder(PermTable& perms) : perms_(perms) {}

  enum class Failure : std::uint8_t {
    kUnknownType,  ///< of a newer version; the frame's may-skip bit decides
    kMalformed,    ///< not what an encoder of any version writes
  };
  [[nodiscard]] tl::expected<const Record*, Failure> decode(Seq seq, std::uint16_t type,
                                                            std::string_view payload);

 private:
  class Parser;
  PermTable& perms_;
  Record record_;
  std::vector<Change> changes_;
  std::vector<std::uint32_t> list_numbers_;
  std::vector<PermRef> lists_;
  std::vector<protocol::PermEntry> entries_;
  std::vector<protocol::PermEntry> lives_;  ///< those that the record's lists named, in this order
  std::pmr::monotonic_buffer_resource paths_;  ///< those that are put together
};

}  // namespace vxs::store
