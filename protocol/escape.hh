// Escapes client-supplied bytes for display. Logs, commit messages, JSON strings and terminal
// output all use this encoding. All functions are pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace vxs::protocol {

/// Appends `bytes` to `out` as printable ASCII. Characters from space to `~` are copied, including
/// quotes, except that a backslash is doubled. Newline, tab, carriage return and NUL become \n, \t,
/// \r and \0. Every other byte, including ESC and the bytes of UTF-8 sequences, becomes \xHH with
/// two lower-case digits. Unlike in C, `\0` and `\xHH` have a fixed length and never absorb a
/// following digit. Each input byte produces at most four output bytes.
///
/// `bytes` must not point into `out`.
void append_escaped(std::string& out, std::string_view bytes);
[[nodiscard]] std::string escaped(std::string_view bytes);

/// The inverse of append_escaped(). Accepts upper- and lower-case hexadecimal digits. Returns
/// nullopt if `text` contains an unknown or truncated escape sequence, or a non-printable byte.
[[nodiscard]] std::optional<std::string> unescape(std::string_view text);

}  // namespace vxs::protocol
