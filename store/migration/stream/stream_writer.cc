#include "store/migration/stream/stream_writer.hh"

#include <algorithm>
#include <bit>
#include <limits>

#include "store/base/bytes.hh"
#include "store/migration/stream/layout.hh"

namespace vxs::store::migration::stream {
namespace {

constexpr std::size_t kMaxShort = std::numeric_limits<std::uint16_t>::max();

/// True if `text` contains no NUL and its length, including the terminator, fits in 16 bits.
bool is_short_string(std::string_view text) noexcept {
  return text.size() < kMaxShort && text.find('\0') == std::string_view::npos;
}

bool are_valid_quotas(std::span<const QuotaValue> quotas) noexcept {
  return quotas.size() <= kMaxShort &&
         std::all_of(quotas.begin(), quotas.end(), [](const QuotaValue& quota) {
           return !quota.name.empty() && is_short_string(quota.name);
         });
}

std::size_t encoded_size(std::span<const QuotaValue> quotas) noexcept {
  std::size_t bytes = 0;
  for (const QuotaValue& quota : quotas) bytes += sizeof quota.value + quota.name.size() + 1;
  return bytes;
}

}  // namespace

StreamWriter::StreamWriter(std::string& out, Version version, std::endian order)
    : out_(out), version_(version), order_(order) {
  out_.append(kIdent);
  // These two header fields are the only ones that are always big-endian.
  append_be32(out_, static_cast<std::uint32_t>(version));
  append_be32(out_, order == std::endian::big ? 1 : 0);
}

void StreamWriter::begin_record(RecordType type, std::size_t body_bytes) {
  append_number(static_cast<std::uint32_t>(type));
  // Include the padding in the length, as C xenstored does: its reader does not skip padding.
  append_number(static_cast<std::uint32_t>(padded(body_bytes)));
  body_offset_ = out_.size();
}

void StreamWriter::append_string(std::string_view text) {
  out_.append(text);
  out_.push_back('\0');
}

void StreamWriter::align() { out_.resize(body_offset_ + padded(out_.size() - body_offset_)); }

bool StreamWriter::put(const Global& global) {
  begin_record(RecordType::kGlobal, 8);
  append_number(global.socket_fd);
  append_number(global.event_fd);
  return true;
}

bool StreamWriter::put(const Connection& connection) {
  constexpr std::size_t kFixed = 24;
  if (connection.id == 0 || connection.input.size() > kMaxShort ||
      connection.output.size() > kMaxBodyBytes / 2 ||
      connection.partial > connection.output.size()) {
    return false;
  }
  const std::size_t data = kFixed + connection.input.size() + connection.output.size();
  begin_record(RecordType::kConnection, padded(data) + (connection.unique_id ? 8 : 0));
  const auto* const ring = std::get_if<RingSpec>(&connection.spec);
  append_number(connection.id);
  append_number<std::uint16_t>(ring != nullptr ? 0 : 1);
  append_number<std::uint16_t>(connection.unique_id ? kHasUniqueId : 0);
  if (ring != nullptr) {
    append_number(ring->domid);
    append_number(ring->target);
    append_number(ring->local_port);
  } else {
    append_number(std::get<SocketSpec>(connection.spec).fd);
    append_number<std::uint32_t>(0);
  }
  append_number(static_cast<std::uint16_t>(connection.input.size()));
  append_number(connection.partial);
  append_number(static_cast<std::uint32_t>(connection.output.size()));
  out_.append(connection.input);
  out_.append(connection.output);
  align();
  if (connection.unique_id) append_number(*connection.unique_id);
  return true;
}

bool StreamWriter::put(const Watch& watch) {
  if (watch.connection == 0 || watch.path.empty() || !is_short_string(watch.path) ||
      !is_short_string(watch.token)) {
    return false;
  }
  const bool extended = watch.depth && version_ != Version::k1;
  const std::size_t strings = watch.path.size() + 1 + watch.token.size() + 1;
  begin_record(extended ? RecordType::kWatchExtended : RecordType::kWatch,
               (extended ? 12 : 8) + strings);
  append_number(watch.connection);
  append_number(static_cast<std::uint16_t>(watch.path.size() + 1));
  append_number(static_cast<std::uint16_t>(watch.token.size() + 1));
  if (extended) {
    append_number(*watch.depth);
    append_number<std::uint16_t>(0);
  }
  append_string(watch.path);
  append_string(watch.token);
  align();
  return true;
}

bool StreamWriter::put(const Transaction& transaction) {
  if (transaction.connection == 0) return false;
  begin_record(RecordType::kTransaction, 8);
  append_number(transaction.connection);
  append_number(transaction.id);
  return true;
}

bool StreamWriter::put(const Node& node) {
  if (node.path.empty() || !is_short_string(node.path) || node.value.size() > kMaxShort ||
      node.perms.size() > kMaxShort || (node.connection == 0 && node.perms.empty())) {
    return false;
  }
  begin_record(RecordType::kNode,
               16 + 4 * node.perms.size() + node.path.size() + 1 + node.value.size());
  append_number(node.connection);
  append_number(node.transaction);
  append_number(static_cast<std::uint16_t>(node.path.size() + 1));
  append_number(static_cast<std::uint16_t>(node.value.size()));
  append_number(node.access);
  append_number(static_cast<std::uint16_t>(node.perms.size()));
  for (const NodePerm& perm : node.perms) {
    out_.push_back(protocol::access_letter(perm.access));
    append_number<std::uint8_t>(perm.stale ? kStale : 0);
    append_number(perm.domid);
  }
  append_string(node.path);
  out_.append(node.value);
  align();
  return true;
}

bool StreamWriter::put(const GlobalQuota& quota) {
  if (!are_valid_quotas(quota.domain) || !are_valid_quotas(quota.global)) return false;
  const std::size_t bytes = 4 + encoded_size(quota.domain) + encoded_size(quota.global);
  if (bytes > kMaxBodyBytes - 8) return false;
  begin_record(RecordType::kGlobalQuota, bytes);
  append_number(static_cast<std::uint16_t>(quota.domain.size()));
  append_number(static_cast<std::uint16_t>(quota.global.size()));
  for (const auto& list : {quota.domain, quota.global}) {
    for (const QuotaValue& item : list) append_number(item.value);
  }
  for (const auto& list : {quota.domain, quota.global}) {
    for (const QuotaValue& item : list) append_string(item.name);
  }
  align();
  return true;
}

bool StreamWriter::put(const Domain& domain) {
  const std::size_t bytes = 8 + encoded_size(domain.quotas);
  if (!are_valid_quotas(domain.quotas) || bytes > kMaxBodyBytes - 8) return false;
  begin_record(RecordType::kDomain, bytes);
  append_number(domain.domid);
  append_number(static_cast<std::uint16_t>(domain.quotas.size()));
  append_number(version_ == Version::k1 ? 0 : domain.features.value_or(0));
  for (const QuotaValue& item : domain.quotas) append_number(item.value);
  for (const QuotaValue& item : domain.quotas) append_string(item.name);
  align();
  return true;
}

bool StreamWriter::put(const End&) {
  begin_record(RecordType::kEnd, 0);
  return true;
}

bool StreamWriter::put(const Unknown&) { return false; }

bool StreamWriter::put(const Record& record) {
  return std::visit([this](const auto& item) { return this->put(item); }, record);
}

}  // namespace vxs::store::migration::stream
