// Validation of Xenstore paths (conformance C1..C5) and helpers for canonical paths. All functions
// are pure.
#pragma once

#include <cstddef>
#include <iterator>
#include <string>
#include <string_view>

#include "protocol/error.hh"
#include "protocol/ids.hh"

#include <tl/expected.hpp>

namespace vxs::protocol {

/// Inclusive path length limits in bytes (C5). For a guest, the limit excludes a leading
/// "/local/domain/<1 to 5 digits>/". For a privileged caller, it applies to the whole canonical
/// path.
inline constexpr std::size_t kGuestPathLimit = 2048;
inline constexpr std::size_t kPrivilegedPathLimit = 3072;

/// The properties of the caller and the request that affect how a path is interpreted.
struct PathContext {
  /// Relative paths are resolved against /local/domain/<base_domid> (C4).
  DomId base_domid = 0;
  /// Selects which length limit applies (C5).
  bool is_privileged = false;
  /// Allows special names, which start with `@`. Only WATCH, UNWATCH, GET_PERMS and SET_PERMS
  /// accept them (C3).
  bool allow_special = false;
  /// The length limit for unprivileged callers (option -M).
  std::size_t guest_limit = kGuestPathLimit;
};

/// Converts a client-supplied path (without its NUL) to canonical form: "/", an absolute path
/// without a trailing slash, or a special name such as "@name" or "@name/more".
///
/// If `raw` is absolute or special, the result is a view of `raw`. A relative path is expanded in
/// `scratch`, which is overwritten and must outlive the result. `raw` must not point into
/// `scratch`.
///
/// The only error is kInval, which is returned for:
/// - an empty path
/// - a byte other than A-Z a-z 0-9 - / _ @ (C1; `@` may appear anywhere in a name)
/// - an empty component, that is `//` or a trailing `/` (C2; "/" itself is valid)
/// - a special name, unless the context allows it (C3)
/// - a path over the length limit (C5), which is checked before the contents (XSA-323)
[[nodiscard]] tl::expected<std::string_view, ErrorCode> canonicalize_path(
    std::string_view raw, const PathContext& context, std::string& scratch);

/// Appends the domain path, "/local/domain/<domid>". It is the base of relative paths and the reply
/// to GET_DOMAIN_PATH (C4, B18).
void append_domain_path(DomId domid, std::string& out);

/// Returns the length that is checked against guest_limit (C5): the length of `canonical` without a
/// leading "/local/domain/<1 to 5 digits>/".
[[nodiscard]] std::size_t guest_path_length(std::string_view canonical) noexcept;

// The helpers below expect canonical paths.

/// Returns true if the path starts with `@`.
[[nodiscard]] constexpr bool is_special(std::string_view canonical) noexcept {
  return !canonical.empty() && canonical.front() == '@';
}

/// Returns true if `path` is a descendant of `root`. Also accepts two relative paths.
[[nodiscard]] constexpr bool is_below(std::string_view path, std::string_view root) noexcept {
  return path.size() > root.size() && path.starts_with(root) &&
         (path[root.size()] == '/' || root == "/");
}

/// Returns true if `path` is `root` or one of its descendants.
[[nodiscard]] constexpr bool is_within(std::string_view path, std::string_view root) noexcept {
  return path == root || is_below(path, root);
}

/// Returns the parent: "/a/b" -> "/a", "/a" -> "/", "@name/5" -> "@name", "@name" -> "/" (D19).
/// Returns an empty string for "/".
[[nodiscard]] std::string_view parent_path(std::string_view canonical) noexcept;

/// The deepest path that is, or is an ancestor of, both `a` and `b`: ("/a/b/c", "/a/bc") -> "/a".
/// Also accepts two relative paths; the result is empty if they share no component. The view points
/// into `a`.
[[nodiscard]] std::string_view common_ancestor(std::string_view a, std::string_view b) noexcept;

/// Compares paths bytewise, but with '/' first, so that every subtree is a contiguous range.
[[nodiscard]] bool precedes_in_tree(std::string_view a, std::string_view b) noexcept;

/// Returns the last component: "/a/b" -> "b", "@name" -> "@name", "/" -> "".
[[nodiscard]] std::string_view base_name(std::string_view canonical) noexcept;

/// A range over the components of a canonical path. "/a/b" yields "a" and "b", "@name/5" yields
/// "@name" and "5", and "/" yields nothing. The views point into the path.
///
///     for (std::string_view name : PathComponents(path)) ...
class PathComponents {
 public:
  class Iterator {
   public:
    using iterator_category = std::forward_iterator_tag;
    using value_type = std::string_view;
    using difference_type = std::ptrdiff_t;
    using pointer = const std::string_view*;
    using reference = const std::string_view&;

    constexpr Iterator() noexcept = default;
    constexpr explicit Iterator(std::string_view rest) noexcept : rest_(rest) { advance(); }

    constexpr reference operator*() const noexcept { return component_; }
    constexpr pointer operator->() const noexcept { return &component_; }
    constexpr Iterator& operator++() noexcept {
      advance();
      return *this;
    }
    constexpr Iterator operator++(int) noexcept {
      Iterator previous = *this;
      advance();
      return previous;
    }
    /// Two iterators over the same path are equal if they have the same number of bytes left.
    friend constexpr bool operator==(const Iterator& a, const Iterator& b) noexcept {
      return a.component_.size() == b.component_.size() && a.rest_.size() == b.rest_.size();
    }

   private:
    constexpr void advance() noexcept {
      const std::size_t slash = rest_.find('/');
      component_ = rest_.substr(0, slash);
      rest_ = slash == std::string_view::npos ? std::string_view{} : rest_.substr(slash + 1);
    }

    std::string_view component_;
    std::string_view rest_;
  };

  constexpr explicit PathComponents(std::string_view canonical) noexcept
      : rest_(canonical.starts_with('/') ? canonical.substr(1) : canonical) {}

  [[nodiscard]] constexpr Iterator begin() const noexcept { return Iterator(rest_); }
  [[nodiscard]] constexpr Iterator end() const noexcept { return Iterator(); }

 private:
  std::string_view rest_;
};

}  // namespace vxs::protocol
