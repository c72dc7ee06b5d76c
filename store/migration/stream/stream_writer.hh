// Serialises a state stream record by record (conformance H8..H11).
#pragma once

#include <bit>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>

#include "store/base/bytes.hh"
#include "store/migration/stream/records.hh"

namespace vxs::store::migration::stream {

/// Appends records to a caller-owned string. The caller may flush and clear the string between
/// records. Performs no I/O. Not thread-safe.
///
/// put() returns false and appends nothing if the record cannot be encoded:
/// - a path, token or quota name is longer than 65534 bytes or contains a NUL
/// - a value or a connection's input is longer than 65535 bytes
/// - a connection's output is longer than kMaxBodyBytes / 2, or shorter than `partial`
/// - a list has more than 65535 permissions or quotas
/// - a connection ID is 0
/// - a committed node has no permissions
///
/// The caller must pass well-formed paths; their syntax is not checked.
class StreamWriter {
 public:
  /// Appends the stream header. `out` must outlive the writer.
  StreamWriter(std::string& out, Version version, std::endian order = std::endian::native);

  [[nodiscard]] bool put(const Global& global);
  [[nodiscard]] bool put(const Connection& connection);
  /// Version 1 cannot store a depth, so the watch is written without it and fires at any depth.
  [[nodiscard]] bool put(const Watch& watch);
  [[nodiscard]] bool put(const Transaction& transaction);
  [[nodiscard]] bool put(const Node& node);
  [[nodiscard]] bool put(const GlobalQuota& quota);
  /// Version 1 cannot store features, so the field is written as 0.
  [[nodiscard]] bool put(const Domain& domain);
  [[nodiscard]] bool put(const End& end);
  [[nodiscard]] static bool put(const Unknown& unknown);
  [[nodiscard]] bool put(const Record& record);

 private:
  template <typename Number>
  void append_number(Number value) {
    append_integer(out_, static_cast<std::make_unsigned_t<Number>>(value), order_);
  }
  void begin_record(RecordType type, std::size_t body_bytes);
  void append_string(std::string_view text);
  void align();

  std::string& out_;
  Version version_;
  std::endian order_;
  std::size_t body_offset_ = 0;  ///< offset in out_ of the current record's body
};

}  // namespace vxs::store::migration::stream
