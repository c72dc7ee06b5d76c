#include "store/migration/stream/dump_reader.hh"

#include <algorithm>
#include <cassert>
#include <optional>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"

namespace vxs::store::migration::stream {
namespace {

constexpr std::string_view kFirstLine = "$xenstored-dump-format\n";

constexpr std::string_view kInvalidNumber = "missing or invalid numeric field";
constexpr std::string_view kInvalidHex = "missing or invalid hexadecimal field";

template <class T>
bool read_number(const std::vector<std::string_view>& fields, std::size_t index, T& value) {
  if (index >= fields.size()) return false;
  const std::optional<T> number = parse_integer<T>(fields[index]);
  if (number) value = *number;
  return number.has_value();
}

bool read_bytes(const std::vector<std::string_view>& fields, std::size_t index, std::string& out) {
  out.clear();
  if (index >= fields.size() || fields[index].size() % 2 != 0) return false;
  for (std::size_t i = 0; i < fields[index].size(); i += 2) {
    const auto byte = parse_integer<std::uint8_t>(fields[index].substr(i, 2), 16);
    if (!byte) return false;
    out.push_back(static_cast<char>(*byte));
  }
  return true;
}

}  // namespace

std::string describe(const DumpError& error) {
  return "line " + std::to_string(error.record) + ": " + std::string(error.reason);
}

bool DumpReader::is_dump(std::string_view text) noexcept { return text.starts_with(kFirstLine); }

DumpReader::DumpReader(std::string_view text) : text_(text), pos_(kFirstLine.size()), line_(1) {
  assert(is_dump(text));
}

tl::unexpected<DumpError> DumpReader::fail(std::string_view reason) {
  failed_ = true;
  error_ = {.record = line_, .offset = begin_, .reason = reason};
  return tl::unexpected(error_);
}

void DumpReader::warn(const std::string& message) {
  if (warnings_.size() < kMaxWarnings)
    warnings_.push_back("line " + std::to_string(line_) + ": " + message);
}

bool DumpReader::read_line() {
  if (pos_ >= text_.size()) return false;
  begin_ = pos_;
  ++line_;
  const std::size_t end = std::min(text_.find('\n', pos_), text_.size());
  std::string_view rest = text_.substr(pos_, end - pos_);
  pos_ = end + 1;
  fields_.clear();
  for (;;) {
    const std::size_t comma = rest.find(',');
    fields_.push_back(rest.substr(0, comma));
    if (comma == std::string_view::npos) return true;
    rest.remove_prefix(comma + 1);
  }
}

Result<Record, DumpError> DumpReader::next() {
  if (failed_) return tl::unexpected(error_);
  while (read_line()) {
    if (pos_ > text_.size()) return fail("unexpected end of file");
    const std::string_view kind = fields_.front();
    if (kind == "global") return parse_global();
    if (kind == "dom") return parse_domain();
    if (kind == "socket") return parse_socket();
    if (kind == "watch") return parse_watch();
    if (kind == "store") return parse_node();
    warn("skipped line of unknown type");
  }
  return Record(End{});
}

/// Also consumes the "evtchn-dev" line, which follows if event channels are in use. Its last field,
/// the VIRQ_DOM_EXC port, is not stored because the daemon queries Xen for the bound ports.
Result<Record, DumpError> DumpReader::parse_global() {
  Global global;
  if (!read_number(fields_, 1, global.socket_fd)) return fail(kInvalidNumber);
  if (text_.substr(std::min(pos_, text_.size())).starts_with("evtchn-dev,")) {
    if (!read_line() || !read_number(fields_, 1, global.event_fd)) return fail(kInvalidNumber);
  }
  return Record(global);
}

Result<Record, DumpError> DumpReader::parse_domain() {
  RingSpec ring;
  std::int64_t frame = 0;  // oxenstored writes the frame number as a signed integer
  if (!read_number(fields_, 1, ring.domid) || !read_number(fields_, 2, frame) ||
      !read_number(fields_, 3, ring.remote_port)) {
    return fail(kInvalidNumber);
  }
  ring.gfn = static_cast<std::uint64_t>(frame);
  // Dumps from before Xen 4.17 have no local port.
  if (fields_.size() > 4 && !read_number(fields_, 4, ring.local_port)) return fail(kInvalidNumber);
  connection_ = fields_[1];
  return Record(Connection{.id = ++connections_, .spec = ring});
}

Result<Record, DumpError> DumpReader::parse_socket() {
  SocketSpec socket;
  if (!read_number(fields_, 1, socket.fd) || socket.fd < 0) return fail(kInvalidNumber);
  connection_ = std::to_string(-socket.fd);
  return Record(Connection{.id = ++connections_, .spec = socket});
}

Result<Record, DumpError> DumpReader::parse_watch() {
  if (connections_ == 0 || fields_.size() < 2 || fields_[1] != connection_) {
    return fail("watch does not belong to the preceding connection");
  }
  if (!read_bytes(fields_, 2, path_) || !read_bytes(fields_, 3, token_)) {
    return fail(kInvalidHex);
  }
  // Since 2025, a watch line may include a depth, which can be any number that the client chose. A
  // depth that does not fit in 16 bits exceeds the depth of every path, so it counts as unlimited.
  std::uint64_t depth = kUnlimitedDepth;
  if (!read_number(fields_, 4, depth)) depth = kUnlimitedDepth;
  Watch watch{.connection = connections_, .path = path_, .token = token_};
  if (depth < kUnlimitedDepth) watch.depth = static_cast<std::uint16_t>(depth);
  return Record(watch);
}

Result<Record, DumpError> DumpReader::parse_node() {
  if (!read_bytes(fields_, 1, path_) || !read_bytes(fields_, 2, permissions_text_) ||
      !read_bytes(fields_, 3, value_)) {
    return fail(kInvalidHex);
  }
  if (!path_.starts_with('/')) return fail("invalid node path");
  if (!parse_permissions(permissions_text_)) return fail("invalid node permissions");
  // oxenstored stores special nodes as children of "/".
  const std::string_view path = std::string_view(path_).substr(path_.starts_with("/@") ? 1 : 0);
  return Record(Node{.perms = permissions_, .path = path, .value = value_});
}

/// oxenstored accepts any number as a domid. An entry with an out-of-range domid grants nothing and
/// is dropped. If that entry is the owner, dom0 becomes the owner.
bool DumpReader::parse_permissions(std::string_view text) {
  permissions_.clear();
  bool is_owner = true;
  while (!text.empty()) {
    const std::string_view entry = text.substr(0, text.find('\0'));
    text.remove_prefix(std::min(entry.size() + 1, text.size()));
    const auto access = entry.empty() ? std::nullopt : protocol::access_from_letter(entry.front());
    if (!access) return false;
    const std::string_view number = entry.substr(1);
    if (!parse_integer<std::uint64_t>(number) && !parse_integer<std::int64_t>(number)) return false;
    if (const auto domid = parse_integer<DomId>(number)) {
      permissions_.push_back({.domid = *domid, .access = *access});
    } else if (is_owner) {
      warn("assigned node " + protocol::escaped(path_) + " to dom0: invalid owner domid " +
           std::string(number));
      permissions_.push_back({});
    }
    is_owner = false;
  }
  return !permissions_.empty();
}

}  // namespace vxs::store::migration::stream
