#include "protocol/path_glob.hh"

#include <algorithm>
#include <cassert>

#include "protocol/path.hh"

namespace vxs::protocol {
namespace {

constexpr std::string_view kGlobStar = "**";

/// Returns the component that starts at `pos`, which follows a slash. Empty for the path "/".
std::string_view name_at(std::string_view path, std::size_t pos) noexcept {
  return path.substr(pos, path.find('/', pos) - pos);
}

/// Returns the start of the next component, or a position past the end if `name` is the last one.
std::size_t next_name_pos(std::string_view name, std::size_t pos) noexcept {
  return pos + name.size() + 1;
}

/// Matches one component. On a mismatch, backtracks to the last `*` and lets it consume one more
/// byte.
bool name_matches(std::string_view glob, std::string_view name) noexcept {
  std::size_t glob_pos = 0;
  std::size_t name_pos = 0;
  std::size_t star = std::string_view::npos;
  std::size_t resume = 0;
  while (name_pos < name.size()) {
    if (glob_pos < glob.size() && glob[glob_pos] == '*') {
      star = glob_pos++;
      resume = name_pos;
    } else if (glob_pos < glob.size() && glob[glob_pos] == name[name_pos]) {
      ++glob_pos;
      ++name_pos;
    } else if (star != std::string_view::npos) {
      glob_pos = star + 1;
      name_pos = ++resume;
    } else {
      return false;
    }
  }
  return glob.find_first_not_of('*', glob_pos) == std::string_view::npos;
}

bool is_glob_component(std::string_view name) noexcept {
  if (name == kGlobStar) return true;
  if (name.empty() || name.find(kGlobStar) != std::string_view::npos) return false;
  return std::all_of(name.begin(), name.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '@' || c == '*';
  });
}

}  // namespace

bool is_path_glob(std::string_view text) noexcept {
  if (!text.starts_with('/') || text.size() > kPrivilegedPathLimit) return false;
  if (text == "/") return true;
  for (std::size_t pos = 1; pos <= text.size();) {
    const std::string_view name = name_at(text, pos);
    if (!is_glob_component(name)) return false;
    pos = next_name_pos(name, pos);
  }
  return true;
}

bool path_glob_matches_subtree(std::string_view glob, std::string_view path) noexcept {
  assert(glob.starts_with('/'));  // a full is_path_glob() check per path is too slow
  if (!path.starts_with('/')) return false;
  if (path == "/") return true;
  std::size_t glob_pos = glob == "/" ? glob.size() + 1 : 1;
  for (std::size_t path_pos = 1; path_pos <= path.size();) {
    if (glob_pos > glob.size()) return false;
    const std::string_view pattern = name_at(glob, glob_pos);
    const std::string_view name = name_at(path, path_pos);
    if (pattern == kGlobStar) return true;
    if (!name_matches(pattern, name)) return false;
    glob_pos = next_name_pos(pattern, glob_pos);
    path_pos = next_name_pos(name, path_pos);
  }
  return glob_pos <= glob.size() || path_glob_matches(glob, path);
}

bool path_glob_matches(std::string_view glob, std::string_view path) noexcept {
  assert(glob.starts_with('/'));  // a full is_path_glob() check per path is too slow
  if (!path.starts_with('/')) return false;
  if (glob.back() != '*' && glob.back() != path.back()) return false;  // rejects most paths early
  // "/" has no components, so its position starts past the end.
  const auto start_pos = [](std::string_view text) {
    return text == "/" ? text.size() + 1 : std::size_t{1};
  };
  std::size_t glob_pos = start_pos(glob);
  std::size_t path_pos = start_pos(path);
  std::size_t after_globstar = 0;  // glob position after the last `**`, or 0 if none was seen
  std::size_t resume = 0;
  while (path_pos <= path.size()) {
    const std::string_view name = name_at(path, path_pos);
    if (glob_pos <= glob.size()) {
      const std::string_view pattern = name_at(glob, glob_pos);
      if (pattern == kGlobStar) {
        after_globstar = glob_pos = next_name_pos(pattern, glob_pos);
        resume = path_pos;
        continue;
      }
      if (name_matches(pattern, name)) {
        glob_pos = next_name_pos(pattern, glob_pos);
        path_pos = next_name_pos(name, path_pos);
        continue;
      }
    }
    if (after_globstar == 0) return false;
    glob_pos = after_globstar;
    path_pos = resume = next_name_pos(name_at(path, resume), resume);
  }
  while (glob_pos <= glob.size()) {
    const std::string_view pattern = name_at(glob, glob_pos);
    if (pattern != kGlobStar) return false;
    glob_pos = next_name_pos(pattern, glob_pos);
  }
  return true;
}

}  // namespace vxs::protocol
