// Parses and formats `.meta` files, which hold the creation order and permissions of nodes. A file
// has one line for the directory itself and one for each leaf child (docs/reference/git-format.md).
#pragma once

#include <compare>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {

/// The only layout version that this build reads and writes (layout_version.hh).
inline constexpr std::string_view kLayoutVersion = "2";

/// Identifies when a node was created: the record's sequence number and the node's position among
/// the nodes that this record created. Sorting siblings by this key gives their creation order.
struct CreationKey {
  Seq seq = 0;
  std::uint64_t number = 0;
  friend auto operator<=>(const CreationKey&, const CreationKey&) = default;
};

/// One parsed line. The views point into the file's text.
struct MetaLine {
  std::size_t offset = 0;
  std::size_t size = 0;   ///< including the newline
  std::string_view name;  ///< "." for the directory itself
  CreationKey created;
  std::string_view permissions;
  bool fanned_out = false;
  std::string_view full_name;  ///< the Xenstore name if `name` is a hash, otherwise empty
  std::string_view layout;     ///< the layout version; only the root node has one
};

/// Parses the line at `offset`. Returns nullopt at the end of the text or if the line is malformed.
[[nodiscard]] std::optional<MetaLine> meta_line_at(std::string_view text,
                                                   std::size_t offset) noexcept;
[[nodiscard]] std::optional<MetaLine> find_meta_line(std::string_view text,
                                                     std::string_view name) noexcept;

/// The input of append_meta_line().
struct MetaLineParts {
  std::string_view name;
  CreationKey created;
  std::string_view permissions;
  bool with_layout = false;
  bool fanned_out = false;
  std::string_view full_name;  ///< omitted if empty
};
void append_meta_line(std::string& out, const MetaLineParts& parts);

/// Formats permissions as in "n5#3,r0".
[[nodiscard]] std::string format_permissions(std::span<const protocol::PermEntry> entries);
/// The inverse of format_permissions(). Returns nullopt if `text` is malformed.
[[nodiscard]] std::optional<std::vector<protocol::PermEntry>> parse_permissions(
    std::string_view text);

}  // namespace vxs::store
