#include "store/history/format/meta_file.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

#include <limits>

namespace vxs::store {
namespace {

std::optional<protocol::PermEntry> parse_entry(std::string_view text) {
  if (text.size() < 2) return std::nullopt;
  const auto access = protocol::access_from_letter(text.front());
  text.remove_prefix(1);
  const bool has_incarnation = text.find('#') != std::string_view::npos;
  const auto domid = parse_integer<DomId>(consume_until(text, '#'));
  if (!access || !domid) return std::nullopt;
  protocol::PermEntry entry{*domid, *access, 0};
  if (!has_incarnation) return entry;
  if (text == "stale") {
    entry.incarnation = kIncarnationStale;
    return entry;
  }
  const auto incarnation = parse_integer<Incarnation>(text);
  if (!incarnation) return std::nullopt;
  entry.incarnation = *incarnation;
  return entry;
}

}  // namespace

std::optional<MetaLine> meta_line_at(std::string_view text, std::size_t offset) noexcept {
  if (offset >= text.size()) return std::nullopt;
  const std::size_t end = text.find('\n', offset);
  if (end == std::string_view::npos) return std::nullopt;
  std::string_view rest = text.substr(offset, end - offset);
  MetaLine line;
  line.offset = offset;
  line.size = end + 1 - offset;
  line.name = consume_until(rest, ' ');
  std::string_view created = consume_until(rest, ' ');
  const auto seq = parse_integer<Seq>(consume_until(created, '.'));
  const auto number = parse_integer<std::uint64_t>(created);
  line.permissions = consume_until(rest, ' ');
  if (line.name.empty() || !seq || !number || line.permissions.empty()) return std::nullopt;
  line.created = {*seq, *number};
  while (!rest.empty()) {
    constexpr std::string_view kName = "name=";
    constexpr std::string_view kLayout = "layout=";
    const std::string_view attribute = consume_until(rest, ' ');
    if (attribute == "fan") line.fanned_out = true;
    if (attribute.starts_with(kName)) line.full_name = attribute.substr(kName.size());
    if (attribute.starts_with(kLayout)) line.layout = attribute.substr(kLayout.size());
  }
  return line;
}

std::optional<MetaLine> find_meta_line(std::string_view text, std::string_view name) noexcept {
  for (std::size_t offset = 0; offset < text.size();) {
    const std::string_view rest = text.substr(offset);
    if (rest.size() > name.size() && rest[name.size()] == ' ' && rest.starts_with(name)) {
      return meta_line_at(text, offset);
    }
    const std::size_t end = rest.find('\n');
    if (end == std::string_view::npos) break;
    offset += end + 1;
  }
  return std::nullopt;
}

void append_meta_line(std::string& out, const MetaLineParts& parts) {
  out += parts.name;
  out += ' ';
  out += std::to_string(parts.created.seq);
  out += '.';
  out += std::to_string(parts.created.number);
  out += ' ';
  out += parts.permissions;
  if (parts.with_layout) out.append(" layout=").append(kLayoutVersion);
  if (parts.fanned_out) out += " fan";
  if (!parts.full_name.empty()) {
    out += " name=";
    out += parts.full_name;
  }
  out += '\n';
}

std::string format_permissions(std::span<const protocol::PermEntry> entries) {
  std::string out;
  for (const protocol::PermEntry& entry : entries) {
    if (!out.empty()) out += ',';
    out += protocol::access_letter(entry.access);
    out += std::to_string(entry.domid);
    if (entry.incarnation == kIncarnationStale) {
      out += "#stale";
    } else if (entry.incarnation != 0) {
      out += '#';
      out += std::to_string(entry.incarnation);
    }
  }
  return out;
}

std::optional<std::vector<protocol::PermEntry>> parse_permissions(std::string_view text) {
  std::vector<protocol::PermEntry> entries;
  if (text.ends_with(',')) return std::nullopt;
  while (!text.empty()) {
    const auto entry = parse_entry(consume_until(text, ','));
    if (!entry) return std::nullopt;
    entries.push_back(*entry);
  }
  if (entries.empty()) return std::nullopt;
  return entries;
}

}  // namespace vxs::store
