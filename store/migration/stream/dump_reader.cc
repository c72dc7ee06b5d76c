#include "store/migration/stream/dump_reader.hh"

#include <algorithm>
#include <cassert>
#include <limits>
#include <optional>
#include <utility>

#include "protocol/escape.hh"
#include "protocol/path.hh"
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
    Result<bool, DumpError> parsed = false;
    Record record;
    if (kind == "watch") {
      parsed = parse_watch(record.emplace<Watch>());
    } else if (kind == "store") {
      parsed = parse_node(record.emplace<Node>());
    } else {
      warn("skipped line of unknown type");
    }
    if (!parsed) return tl::unexpected(parsed.error());
    if (*parsed) return record;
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
  base_domid_ = ring.domid;
  return Record(Connection{.id = ++connections_, .spec = ring});
}

Result<Record, DumpError> DumpReader::parse_socket() {
  SocketSpec socket;
  if (!read_number(fields_, 1, socket.fd) || socket.fd < 0) return fail(kInvalidNumber);
  connection_ = std::to_string(-socket.fd);
  base_domid_ = 0;
  return Record(Connection{.id = ++connections_, .spec = socket});
}

Result<bool, DumpError> DumpReader::parse_watch(Watch& out) {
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
  // oxenstored accepts any name that starts with "@", and paths of any length.
  const bool can_fire =
      protocol::canonicalize_path(
          path_, {.base_domid = base_domid_, .allow_special = true, .guest_limit = kMaxStreamPath},
          scratch_)
          .has_value();
  if (!can_fire || token_.find('\0') != std::string::npos) {
    warn("skipped watch of connection " + connection_ + " on " +
         protocol::escaped(path_).substr(0, 200) + ": invalid path or token");
    return false;
  }
  out = {.connection = connections_, .path = path_, .token = token_};
  if (depth < kUnlimitedDepth) out.depth = static_cast<std::uint16_t>(depth);
  return true;
}

Result<bool, DumpError> DumpReader::parse_node(Node& out) {
  if (!read_bytes(fields_, 1, path_) || !read_bytes(fields_, 2, permissions_text_) ||
      !read_bytes(fields_, 3, value_)) {
    return fail(kInvalidHex);
  }
  // oxenstored stores special nodes as children of "/".
  const bool special = path_.starts_with("/@");
  std::string_view path = path_;
  if (special) path.remove_prefix(1);
  const bool is_valid = path_.starts_with('/') &&
                        protocol::canonicalize_path(
                            path, {.allow_special = true, .guest_limit = kMaxStreamPath}, scratch_)
                            .has_value();
  if (!is_valid && !special) return fail("invalid node path");
  if (!is_valid) {
    warn("skipped special node " + protocol::escaped(path).substr(0, 200));
    return false;
  }
  if (!parse_permissions(permissions_text_)) return fail("invalid node permissions");
  out = {.perms = permissions_, .path = path, .value = value_};
  return true;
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
    std::uint64_t domid = 0;
    if (!access || !read_number({entry.substr(1)}, 0, domid)) return false;
    if (domid <= std::numeric_limits<DomId>::max()) {
      permissions_.push_back({.domid = static_cast<DomId>(domid), .access = *access});
    } else if (is_owner) {
      warn("assigned node " + protocol::escaped(path_) + " to dom0: invalid owner domid " +
           std::to_string(domid));
      permissions_.push_back({});
    }
    is_owner = false;
  }
  return !permissions_.empty();
}

}  // namespace vxs::store::migration::stream
