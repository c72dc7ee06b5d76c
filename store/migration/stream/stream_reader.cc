#include "store/migration/stream/stream_reader.hh"

#include <algorithm>
#include <bit>
#include <type_traits>

#include "store/base/bytes.hh"
#include "store/base/result.hh"
#include "store/migration/stream/layout.hh"
#include "store/migration/stream/watch_layout.hh"

namespace vxs::store::migration::stream {
namespace {

constexpr std::uint16_t kRing = 0;
constexpr std::uint16_t kSocket = 1;

std::string_view fault_message(Fault fault) noexcept {
  switch (fault) {
    case Fault::kBadMagic:
      return "not a Xenstore state stream";
    case Fault::kVersion:
      return "unsupported version: expected 1 or 2";
    case Fault::kFlags:
      return "reserved flags are set";
    case Fault::kTruncated:
      return "stream is truncated: missing END record";
    case Fault::kRecordTooLong:
      return "record exceeds the maximum size";
    case Fault::kRecordTooShort:
      return "record is too short for its fields";
    case Fault::kExtraData:
      return "unexpected data after the last field";
    case Fault::kConnection:
      return "invalid connection id, type, flags or buffer length";
    case Fault::kPath:
      return "invalid path or path length";
    case Fault::kToken:
      return "invalid token length";
    case Fault::kPermission:
      return "invalid permissions";
    case Fault::kQuota:
      return "empty quota name";
    case Fault::kDataAfterEnd:
      return "unexpected data after the END record";
  }
  return "";
}

}  // namespace

std::string describe(const StreamError& error) {
  std::string text = "stream header";
  if (error.record != 0) {
    text = "record " + std::to_string(error.record) + " (";
    text.append(record_name(error.type));
    text += ")";
  }
  text += ", byte " + std::to_string(error.offset) + ": ";
  text.append(fault_message(error.fault));
  return text;
}

/// A cursor over the fields of one record. A read that runs past the end returns false and leaves
/// the position unchanged.
class StreamReader::Body {
 public:
  Body(std::string_view bytes, std::endian order) noexcept : bytes_(bytes), order_(order) {}

  [[nodiscard]] std::size_t position() const noexcept { return pos_; }
  [[nodiscard]] std::size_t remaining() const noexcept { return bytes_.size() - pos_; }
  [[nodiscard]] std::string_view bytes() const noexcept { return bytes_; }

  template <typename... Numbers>
  [[nodiscard]] bool read(Numbers&... out) noexcept {
    if ((sizeof out + ...) > remaining()) return false;
    ((out = static_cast<Numbers>(
          load_integer<std::make_unsigned_t<Numbers>>(bytes_.data() + pos_, order_)),
      pos_ += sizeof out),
     ...);
    return true;
  }
  [[nodiscard]] bool read_bytes(std::size_t size, std::string_view& out) noexcept {
    if (size > remaining()) return false;
    out = bytes_.substr(pos_, size);
    pos_ += size;
    return true;
  }
  /// Reads a NUL-terminated string. `out` excludes the NUL.
  [[nodiscard]] bool read_string(std::string_view& out) noexcept {
    const std::size_t end = bytes_.find('\0', pos_);
    if (end == std::string_view::npos) return false;
    out = bytes_.substr(pos_, end - pos_);
    pos_ = end + 1;
    return true;
  }
  [[nodiscard]] bool align() noexcept {
    const std::size_t aligned = padded(pos_);
    if (aligned > bytes_.size()) return false;
    pos_ = aligned;
    return true;
  }
  void skip_to(std::size_t position) noexcept { pos_ = position; }
  /// Limits the record to `size` bytes, overriding the length in its header.
  void truncate(std::size_t size) noexcept { bytes_ = bytes_.substr(0, size); }

 private:
  std::string_view bytes_;
  std::endian order_;
  std::size_t pos_ = 0;
};

Result<StreamReader, StreamError> StreamReader::open(std::string_view stream) {
  const auto fail = [](Fault fault, std::uint64_t offset) {
    return tl::unexpected(StreamError{.fault = fault, .offset = offset});
  };
  if (stream.substr(0, kIdent.size()) != kIdent.substr(0, stream.size())) {
    return fail(Fault::kBadMagic, 0);
  }
  if (stream.size() < kStreamHeaderBytes) return fail(Fault::kTruncated, stream.size());
  const auto version = be32(stream, 8);
  if (version != 1 && version != 2) return fail(Fault::kVersion, 8);
  const auto flags = be32(stream, 12);
  if (flags > 1) return fail(Fault::kFlags, 12);
  const std::endian order = flags == 1 ? std::endian::big : std::endian::little;
  return StreamReader(stream, version == 1 ? Version::k1 : Version::k2, order);
}

tl::unexpected<StreamError> StreamReader::fail(Fault fault, std::uint64_t offset) {
  error_ = {.fault = fault, .record = record_, .offset = offset, .type = type_};
  return tl::unexpected(*error_);
}

Result<Record, StreamError> StreamReader::next() {
  if (error_) return tl::unexpected(*error_);
  if (ended_) return Record(End{});
  begin_ = pos_;
  ++record_;
  type_ = 0;
  const std::size_t remaining = stream_.size() - pos_;
  if (remaining < kRecordHeaderBytes) return fail(Fault::kTruncated, stream_.size());
  const char* const header = stream_.data() + pos_;
  type_ = load_integer<std::uint32_t>(header, order_);
  const auto length = load_integer<std::uint32_t>(header + 4, order_);
  if (length > kMaxBodyBytes) return fail(Fault::kRecordTooLong, pos_ + 4);
  if (padded(length) > remaining - kRecordHeaderBytes)
    return fail(Fault::kTruncated, stream_.size());
  pos_ += kRecordHeaderBytes;
  Body body(stream_.substr(pos_, length), order_);
  auto record = decode(type_, body);
  if (!record) return fail(record.error(), pos_ + body.position());
  if (body.remaining() >= padded(1) && !std::holds_alternative<Unknown>(*record)) {
    return fail(Fault::kExtraData, pos_ + body.position());
  }
  pos_ += padded(body.bytes().size());
  if (std::holds_alternative<End>(*record)) {
    if (pos_ != stream_.size()) return fail(Fault::kDataAfterEnd, pos_);
    ended_ = true;
  }
  return *record;
}

StreamReader::Result StreamReader::decode(std::uint32_t type, Body& body) {
  switch (static_cast<RecordType>(type)) {
    case RecordType::kEnd:
      return Record(End{});
    case RecordType::kGlobal:
      return decode_global(body);
    case RecordType::kConnection:
      return decode_connection(body);
    case RecordType::kWatch:
      return decode_watch(body);
    case RecordType::kTransaction:
      return decode_transaction(body);
    case RecordType::kNode:
      return decode_node(body);
    case RecordType::kGlobalQuota:
      return decode_global_quota(body);
    case RecordType::kDomain:
      return decode_domain(body);
    case RecordType::kWatchExtended:
      return decode_extended_watch(body);
  }
  return Record(Unknown{type});
}

StreamReader::Result StreamReader::decode_global(Body& body) {
  Global global;
  if (!body.read(global.socket_fd, global.event_fd)) return tl::unexpected(Fault::kRecordTooShort);
  return Record(global);
}

StreamReader::Result StreamReader::decode_connection(Body& body) {
  Connection connection;
  std::uint16_t kind = 0;
  std::uint16_t fields = 0;
  if (!body.read(connection.id, kind, fields)) return tl::unexpected(Fault::kRecordTooShort);
  if (connection.id == 0 || kind > kSocket || fields > kHasUniqueId) {
    body.skip_to(0);
    return tl::unexpected(Fault::kConnection);
  }
  if (kind == kRing) {
    RingSpec ring;
    if (!body.read(ring.domid, ring.target, ring.local_port))
      return tl::unexpected(Fault::kRecordTooShort);
    connection.spec = ring;
  } else {
    SocketSpec socket;
    std::uint32_t unused = 0;
    if (!body.read(socket.fd, unused)) return tl::unexpected(Fault::kRecordTooShort);
    connection.spec = socket;
  }
  std::uint16_t input = 0;
  std::uint32_t output = 0;
  if (!body.read(input, connection.partial, output)) return tl::unexpected(Fault::kRecordTooShort);
  if (connection.partial > output) return tl::unexpected(Fault::kConnection);
  if (!body.read_bytes(input, connection.input) || !body.read_bytes(output, connection.output)) {
    return tl::unexpected(Fault::kRecordTooShort);
  }
  if (fields == kHasUniqueId) {
    std::uint64_t unique_id = 0;
    if (!body.align() || !body.read(unique_id)) return tl::unexpected(Fault::kRecordTooShort);
    connection.unique_id = unique_id;
  }
  return Record(connection);
}

StreamReader::Result StreamReader::decode_watch(Body& body) {
  Watch watch;
  std::uint16_t path_length = 0;
  std::uint16_t token_length = 0;
  if (!body.read(watch.connection, path_length, token_length)) {
    return tl::unexpected(Fault::kRecordTooShort);
  }
  std::string_view strings;
  if (!body.read_bytes(std::size_t{path_length} + token_length, strings)) {
    return tl::unexpected(Fault::kRecordTooShort);
  }
  body.skip_to(8);
  const auto found = watch_strings_at(body.bytes(), body.position(), path_length, token_length);
  if (!found) {
    const std::string_view path = strings.substr(0, path_length);
    if (path.empty() || path.find('\0') != path.size() - 1) return tl::unexpected(Fault::kPath);
    body.skip_to(body.position() + path_length);
    return tl::unexpected(Fault::kToken);
  }
  body.skip_to(8 + strings.size());
  watch.path = found->path;
  watch.token = found->token;
  return Record(watch);
}

StreamReader::Result StreamReader::decode_extended_watch(Body& body) {
  Watch watch;
  std::uint16_t path_length = 0;
  std::uint16_t token_length = 0;
  std::uint16_t depth = 0;
  if (!body.read(watch.connection, path_length, token_length, depth)) {
    return tl::unexpected(Fault::kRecordTooShort);
  }
  const auto found = find_watch_strings(body.bytes(), path_length, token_length);
  if (!found) return tl::unexpected(Fault::kPath);
  watch.layout = found->layout;
  watch.path = found->path;
  watch.token = found->token;
  if (found->layout != WatchLayout::kWithoutDepth && depth != kUnlimitedDepth) watch.depth = depth;
  body.truncate(found->body_bytes);
  const char* const end = found->token.data() + found->token.size() + 1;
  body.skip_to(static_cast<std::size_t>(end - body.bytes().data()));
  return Record(watch);
}

StreamReader::Result StreamReader::decode_transaction(Body& body) {
  Transaction transaction;
  if (!body.read(transaction.connection, transaction.id))
    return tl::unexpected(Fault::kRecordTooShort);
  return Record(transaction);
}

StreamReader::Result StreamReader::decode_node(Body& body) {
  Node node;
  std::uint16_t path_length = 0;
  std::uint16_t value_length = 0;
  std::uint16_t perm_count = 0;
  if (!body.read(node.connection, node.transaction, path_length, value_length, node.access,
                 perm_count)) {
    return tl::unexpected(Fault::kRecordTooShort);
  }
  if (perm_count == 0 && node.connection == 0) return tl::unexpected(Fault::kPermission);
  if (perm_count > body.remaining() / 4) return tl::unexpected(Fault::kRecordTooShort);
  perms_.clear();
  for (std::uint16_t i = 0; i < perm_count; ++i) {
    std::uint8_t letter = 0;
    std::uint8_t flags = 0;
    NodePerm perm;
    if (!body.read(letter, flags, perm.domid)) return tl::unexpected(Fault::kRecordTooShort);
    const auto access = protocol::access_from_letter(static_cast<char>(letter));
    if (!access) return tl::unexpected(Fault::kPermission);
    perm.access = *access;
    perm.stale = (flags & kStale) != 0;
    perms_.push_back(perm);
  }
  const std::size_t path_offset = body.position();
  if (!body.read_bytes(path_length, node.path) || !body.read_bytes(value_length, node.value)) {
    return tl::unexpected(Fault::kRecordTooShort);
  }
  const bool is_absolute =
      !node.path.empty() && (node.path.front() == '/' || node.path.front() == '@');
  if (!is_absolute || node.path.find('\0') != node.path.size() - 1) {
    body.skip_to(path_offset);
    return tl::unexpected(Fault::kPath);
  }
  node.path.remove_suffix(1);
  node.perms = perms_;
  return Record(node);
}

Result<void, Fault> StreamReader::read_quotas(Body& body, std::size_t count) {
  constexpr std::size_t kMinQuotaBytes =
      sizeof(std::uint32_t) + 2;  // value, one-character name, NUL
  if (count > body.remaining() / kMinQuotaBytes) return tl::unexpected(Fault::kRecordTooShort);
  quotas_.assign(count, {});
  for (QuotaValue& quota : quotas_) {
    if (!body.read(quota.value)) return tl::unexpected(Fault::kRecordTooShort);
  }
  for (QuotaValue& quota : quotas_) {
    if (!body.read_string(quota.name)) return tl::unexpected(Fault::kRecordTooShort);
    if (quota.name.empty()) return tl::unexpected(Fault::kQuota);
  }
  return {};
}

StreamReader::Result StreamReader::decode_global_quota(Body& body) {
  std::uint16_t domain = 0;
  std::uint16_t global = 0;
  if (!body.read(domain, global)) return tl::unexpected(Fault::kRecordTooShort);
  VXS_TRY(read_quotas(body, std::size_t{domain} + global));
  const std::span<const QuotaValue> all = quotas_;
  return Record(GlobalQuota{.domain = all.first(domain), .global = all.subspan(domain)});
}

StreamReader::Result StreamReader::decode_domain(Body& body) {
  Domain domain;
  std::uint16_t count = 0;
  std::uint32_t features = 0;
  if (!body.read(domain.domid, count, features)) return tl::unexpected(Fault::kRecordTooShort);
  if (version_ != Version::k1) domain.features = features;
  VXS_TRY(read_quotas(body, count));
  domain.quotas = quotas_;
  return Record(domain);
}

}  // namespace vxs::store::migration::stream
