// Parses a state stream record by record (conformance H8..H11). The parser is safe on untrusted
// input: it returns either a record or an error, and never reads outside the stream.
#pragma once

#include <bit>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/migration/stream/records.hh"

#include <tl/expected.hpp>

namespace vxs::store::migration::stream {

enum class Fault : std::uint8_t {
  kBadMagic,        ///< the first eight bytes are not "xenstore"
  kVersion,         ///< the version is neither 1 nor 2
  kFlags,           ///< reserved flags are set
  kTruncated,       ///< the stream ends before its END record
  kRecordTooLong,   ///< the record exceeds kMaxBodyBytes
  kRecordTooShort,  ///< the record is too short for its fields
  kExtraData,       ///< the record has extra data after its fields and padding
  kConnection,      ///< the connection has ID 0, an unknown type or flags, or inconsistent lengths
  kPath,            ///< the path has the wrong length, or is relative in a node record
  kToken,           ///< the token does not have the declared length
  kPermission,      ///< unknown access letter or empty permission list
  kQuota,           ///< a quota has an empty name
  kDataAfterEnd,    ///< bytes follow the END record
};

struct StreamError {
  Fault fault = Fault::kTruncated;
  std::uint64_t record = 0;  ///< record number, starting at 1; 0 for the stream header
  std::uint64_t offset = 0;  ///< byte offset of the invalid field in the stream
  std::uint32_t type = 0;    ///< record type, if it has been read
  friend bool operator==(const StreamError&, const StreamError&) = default;
};

/// Formats an error as "record 7 (NODE_DATA), byte 1234: REASON".
[[nodiscard]] std::string describe(const StreamError& error);

/// Reads an in-memory stream in a single pass without copying. Performs no I/O. Not thread-safe.
///
/// The contents of padding and the bodies of reserved record types are ignored. A record may be up
/// to 7 bytes longer than its fields, because C xenstored includes the padding in the record length
/// while the specification does not. Guests choose the bytes of paths, so import_state() judges
/// those.
class StreamReader {
 public:
  /// Validates the stream header. `stream` must outlive the reader. Errors: kBadMagic, kVersion,
  /// kFlags, kTruncated.
  [[nodiscard]] static tl::expected<StreamReader, StreamError> open(std::string_view stream);

  [[nodiscard]] Version version() const noexcept { return version_; }

  /// Returns the next record. Its lists are valid until the next call, and its strings point into
  /// the stream. After End or an error, every call returns the same result. Errors: any Fault
  /// except kBadMagic, kVersion and kFlags.
  [[nodiscard]] tl::expected<Record, StreamError> next();

  /// The number and the byte offset of the record that next() returned last.
  [[nodiscard]] std::uint64_t record() const noexcept { return record_; }
  [[nodiscard]] std::uint64_t offset() const noexcept { return begin_; }

 private:
  class Body;
  using Result = tl::expected<Record, Fault>;

  StreamReader(std::string_view stream, Version version, std::endian order) noexcept
      : stream_(stream), version_(version), order_(order), pos_(kStreamHeaderBytes) {}
  [[nodiscard]] tl::unexpected<StreamError> fail(Fault fault, std::uint64_t offset);
  [[nodiscard]] Result decode(std::uint32_t type, Body& body);
  [[nodiscard]] static Result decode_global(Body& body);
  [[nodiscard]] static Result decode_connection(Body& body);
  [[nodiscard]] static Result decode_watch(Body& body);
  [[nodiscard]] static Result decode_extended_watch(Body& body);
  [[nodiscard]] static Result decode_transaction(Body& body);
  [[nodiscard]] Result decode_node(Body& body);
  [[nodiscard]] Result decode_global_quota(Body& body);
  [[nodiscard]] Result decode_domain(Body& body);
  /// Reads `count` quota values followed by `count` names into quotas_.
  [[nodiscard]] tl::expected<void, Fault> read_quotas(Body& body, std::size_t count);

  std::string_view stream_;
  Version version_;
  std::endian order_;
  std::size_t pos_;        ///< offset of the next record
  std::size_t begin_ = 0;  ///< offset of the current record
  std::uint64_t record_ = 0;
  std::uint32_t type_ = 0;
  bool ended_ = false;
  std::vector<NodePerm> perms_;
  std::vector<QuotaValue> quotas_;
  std::optional<StreamError> error_;
};

}  // namespace vxs::store::migration::stream
