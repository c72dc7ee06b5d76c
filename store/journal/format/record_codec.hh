// Converts between records and their payloads, which are the protobuf messages of record.proto.
//
// Both classes reuse their messages, so they do not allocate for ordinary records after warm-up.
// They release the memory of an unusually large record. Neither class is thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/state/record.hh"
#include "store/tree/perm_set.hh"

namespace vxs::store {

/// Encodes records in two steps, measure() and write(), so that the output can go directly to its
/// destination.
class RecordEncoder {
 public:
  RecordEncoder();
  ~RecordEncoder();

  /// Prepares the payload of `record` and sets `size` to its size in bytes. Returns false if the
  /// decoder would reject the record: a change lacks its path or required permissions, a kind is
  /// out of range, or a state change lacks a required field.
  [[nodiscard]] bool measure(const Record& record, std::size_t& size);
  /// Writes exactly the measured number of bytes. REQUIRES: the previous call on this encoder was
  /// to measure(), and returned true.
  void write(char* out);

  /// Returns the RecordType (see record.proto) to store in the record's frame.
  [[nodiscard]] static std::uint16_t type_of(const Record& record) noexcept;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

/// Decodes and validates records. Must be used on the thread that owns the PermTable.
class RecordDecoder {
 public:
  explicit RecordDecoder(PermTable& perms);
  ~RecordDecoder();

  enum class Failure : std::uint8_t {
    kUnknownType,  ///< Written by a newer version. Skippable if the frame has kFrameMaySkip.
    kMalformed,    ///< Invalid in every version.
  };
  /// The record and its views are valid until the next call. `payload` may be hostile.
  [[nodiscard]] Result<const Record*, Failure> decode(Seq seq, std::uint16_t type,
                                                      std::string_view payload);

 private:
  class Impl;
  PermTable& perms_;
  std::unique_ptr<Impl> impl_;
};

}  // namespace vxs::store
