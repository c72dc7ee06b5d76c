// Node permission entries and their wire format (conformance B7, B8, C9..C17).
#pragma once

#include <compare>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.hh"
#include "protocol/ids.hh"

#include <tl/expected.hpp>

namespace vxs::protocol {

/// The access that an entry grants, as a bit mask: kBoth == kRead | kWrite.
enum class Access : std::uint8_t { kNone = 0, kRead = 1, kWrite = 2, kBoth = 3 };

/// An entry of a permission list. The first entry specifies the owner and the default access for
/// unlisted domains (C17).
struct PermEntry {
  DomId domid = 0;
  Access access = Access::kNone;
  /// The instance of `domid` that the entry applies to. kIncarnationStale never matches.
  Incarnation incarnation = 0;

  /// Whether the entry refers to one instance of a guest, and is therefore dead once that instance
  /// has been destroyed. A dead entry grants nothing. It stays in the tree, but is hidden from
  /// clients unless it is the owner's (C16).
  [[nodiscard]] bool can_die() const noexcept {
    return incarnation != 0 && incarnation != kIncarnationStale;
  }

  friend auto operator<=>(const PermEntry&, const PermEntry&) = default;
};

/// Returns the letter used on the wire: n, r, w or b.
[[nodiscard]] char access_letter(Access access) noexcept;
/// The inverse of access_letter(). Returns nullopt for any other character.
[[nodiscard]] std::optional<Access> access_from_letter(char letter) noexcept;

/// Parses the NUL-terminated entries that follow the path in a SET_PERMS request, such as
/// "n0\0r5\0". Bytes after the last NUL are ignored (B8.1). Incarnations are set to 0; the
/// dispatcher fills them in. The quota check precedes parsing (B8.2) and gets the number of entries
/// from count_strings() in arguments.hh.
///
/// Each entry is an access letter followed by a domid in the range 0..65535, in decimal or in
/// hexadecimal with a 0x prefix (B8.3). A decimal number with a leading zero is rejected: C
/// xenstored reads it as octal, so accepting it could grant access to an unintended domain.
///
/// Errors: kInval for a malformed entry, an empty list, or kDomIdAny as the owner (B8).
[[nodiscard]] tl::expected<std::vector<PermEntry>, ErrorCode> parse_perm_entries(
    std::string_view text);

/// Appends `entries` to `out` in wire format, such as "n0\0r5\0". Stale entries are included (B7).
void append_perm_entries(std::span<const PermEntry> entries, std::string& out);

}  // namespace vxs::protocol
