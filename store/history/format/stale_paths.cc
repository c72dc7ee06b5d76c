#include "store/history/format/stale_paths.hh"

#include <algorithm>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/xen/paths.hh"

namespace vxs::store {
namespace {

std::string_view leading_components(std::string_view path, int count) noexcept {
  std::size_t end = 0;
  for (; count > 0 && end != std::string_view::npos; --count) end = path.find('/', end + 1);
  return path.substr(0, end);
}

/// Returns the subtree to list for `path`, if `guest` already has `count` entries.
std::string_view choose_subtree(DomId guest, std::string_view path, std::ptrdiff_t count) {
  constexpr std::ptrdiff_t kMaxNarrow = 8;
  constexpr std::ptrdiff_t kMaxWithinDomains = 16;
  constexpr std::ptrdiff_t kMaxEntries = 24;
  constexpr std::size_t kMaxLength = 160;
  std::string_view narrow = path;
  std::string_view wide = leading_components(path, 1);
  if (protocol::is_within(path, xen::domain_path(guest))) {
    narrow = leading_components(path, 4);
    wide = leading_components(path, 3);
  } else if (path.starts_with(xen::kDomainPrefix)) {
    wide = leading_components(path, 6);  // /local/domain/0/backend/TYPE/GUEST
    // A directory that another guest shares must not let this one discredit the whole tree.
    if (count >= kMaxWithinDomains || wide.size() > kMaxLength) wide = leading_components(path, 3);
  }
  if (count < kMaxNarrow && narrow.size() <= kMaxLength) return narrow;
  return count < kMaxEntries && wide.size() <= kMaxLength ? wide : "/";
}

}  // namespace

StalePaths StalePaths::parse(std::string_view text) {
  StalePaths paths;
  for (std::string_view line : split_lines(text)) {
    const auto guest = parse_integer<DomId>(consume_until(line, ' '));
    if (guest && !line.empty()) paths.entries_.push_back({*guest, std::string(line)});
  }
  return paths;
}

std::string StalePaths::format() const {
  std::string text;
  for (const Entry& entry : entries_) text += std::to_string(entry.guest) + ' ' + entry.path + '\n';
  return text;
}

bool StalePaths::covers(std::string_view path) const noexcept {
  return std::ranges::any_of(entries_, [path](const Entry& entry) {
    // The root stands for the special nodes too.
    return entry.path == "/" || protocol::is_within(path, entry.path);
  });
}

std::optional<DomId> StalePaths::find_guest(std::string_view path) const noexcept {
  for (const Entry& entry : entries_) {
    if (entry.path == "/" || path == "/" || protocol::is_within(path, entry.path) ||
        protocol::is_within(entry.path, path))
      return entry.guest;
  }
  return std::nullopt;
}

bool StalePaths::add(DomId guest, std::string_view path) {
  if (covers(path)) return false;
  const auto count = std::ranges::count(entries_, guest, &Entry::guest);
  entries_.push_back({guest, std::string(choose_subtree(guest, path, count))});
  return true;
}

void StalePaths::erase_if(const std::function<bool(const Entry&)>& predicate) {
  std::erase_if(entries_, predicate);
}

}  // namespace vxs::store
