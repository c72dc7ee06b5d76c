#include "protocol/path_glob.hh"

#include <algorithm>
#include <cassert>

#include "protocol/path.hh"

namespace vxs::protocol {
namespace {

constexpr std::string_view kAnyNames = "**";

/// Returns the component that starts at `pos`, which follows a slash. Empty for the path "/".
std::string_view name_at(std::string_view path, std::size_t at) noexcept {
  return path.substr(at, path.find('/', at) - at);
}

/// Returns the start of the next component, or a position past the end if `name` is the last one.
std::size_t behind(std::string_view name, std::size_t at) noexcept { return at + name.size() + 1; }

/// Matches one component. On a mismatch, backtracks to the last `*` and lets it consume one more
/// byte.
bool name_matches(std::string_view glob, std::string_view name) noexcept {
  std::size_t in_glob = 0;
  std::size_t in_name = 0;
  std::size_t star = std::string_view::npos;
  std::size_t resume = 0;
  while (in_name < name.size()) {
    if (in_glob < glob.size() && glob[in_glob] == '*') {
      star = in_glob++;
      resume = in_name;
    } else if (in_glob < glob.size() && glob[in_glob] == name[in_name]) {
      ++in_glob;
      ++in_name;
    } else if (star != std::string_view::npos) {
      in_glob = star + 1;
      in_name = ++resume;
    } else {
      return false;
    }
  }
  return glob.find_first_not_of('*', in_glob) == std::string_view::npos;
}

bool is_name_of_glob(std::string_view name) noexcept {
  if (name == kAnyNames) return true;
  if (name.empty() || name.find(kAnyNames) != std::string_view::npos) return false;
  return std::all_of(name.begin(), name.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '@' || c == '*';
  });
}

}  // namespace

bool is_path_glob(std::string_view text) noexcept {
  if (!text.starts_with('/') || text.size() > kPrivilegedPathLimit) return false;
  if (text == "/") return true;
  for (std::size_t at = 1; at <= text.size();) {
    const std::string_view name = name_at(text, at);
    if (!is_name_of_glob(name)) return false;
    at = behind(name, at);
  }
  return true;
}

bool path_glob_reaches(std::string_view glob, std::string_view path) noexcept {
  assert(glob.starts_with('/'));  // a full is_path_glob() check per path is too slow
  if (!path.starts_with('/')) return false;
  if (path == "/") return true;
  std::size_t in_glob = glob == "/" ? glob.size() + 1 : 1;
  for (std::size_t in_path = 1; in_path <= path.size();) {
    if (in_glob > glob.size()) return false;
    const std::string_view pattern = name_at(glob, in_glob);
    const std::string_view name = name_at(path, in_path);
    if (pattern == kAnyNames) return true;
    if (!name_matches(pattern, name)) return false;
    in_glob = behind(pattern, in_glob);
    in_path = behind(name, in_path);
  }
  return in_glob <= glob.size() || path_glob_matches(glob, path);
}

bool path_glob_matches(std::string_view glob, std::string_view path) noexcept {
  assert(glob.starts_with('/'));  // a full is_path_glob() check per path is too slow
  if (!path.starts_with('/')) return false;
  if (glob.back() != '*' && glob.back() != path.back()) return false;  // rejects most paths early
  // "/" has no components, so its position starts past the end.
  const auto first = [](std::string_view of) { return of == "/" ? of.size() + 1 : std::size_t{1}; };
  std::size_t in_glob = first(glob);
  std::size_t in_path = first(path);
  std::size_t any = 0;  // glob position after the last `**`, or 0 if none was seen
  std::size_t resume = 0;
  while (in_path <= path.size()) {
    const std::string_view name = name_at(path, in_path);
    if (in_glob <= glob.size()) {
      const std::string_view pattern = name_at(glob, in_glob);
      if (pattern == kAnyNames) {
        any = in_glob = behind(pattern, in_glob);
        resume = in_path;
        continue;
      }
      if (name_matches(pattern, name)) {
        in_glob = behind(pattern, in_glob);
        in_path = behind(name, in_path);
        continue;
      }
    }
    if (any == 0) return false;
    in_glob = any;
    in_path = resume = behind(name_at(path, resume), resume);
  }
  while (in_glob <= glob.size()) {
    const std::string_view pattern = name_at(glob, in_glob);
    if (pattern != kAnyNames) return false;
    in_glob = behind(pattern, in_glob);
  }
  return true;
}

}  // namespace vxs::protocol
