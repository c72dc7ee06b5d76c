// Helpers for the shell commands that advice suggests, in single quotes.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <string>
#include <string_view>

namespace vxs {

/// Like find(), but ignores a quote within a word, such as a VM's name.
[[nodiscard]] inline std::size_t find_command(std::string_view text, std::string_view start,
                                              std::size_t from = 0) {
  std::size_t open = text.find(start, from);
  while (open != std::string_view::npos && open != 0 &&
         std::string_view(" \n(").find(text[open - 1]) == std::string_view::npos)
    open = text.find(start, open + 1);
  return open;
}

/// Quotes `word` for a shell, if necessary. The result is printable ASCII, so escaping does not
/// alter it. It uses backslashes where possible, because a suggested command is itself in quotes.
[[nodiscard]] inline std::string shell_word(std::string_view word) {
  if (word.empty()) return "\"\"";
  const bool is_printable = std::ranges::all_of(word, [](char c) { return c >= ' ' && c <= '~'; });
  std::string quoted;
  for (const char c : word) {
    const auto byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) != 0 ||
        std::string_view("%+,-./:@_").find(c) != std::string_view::npos) {
      quoted += c;
    } else {
      quoted += is_printable ? fmt::format("\\{}", c) : fmt::format("\\{:03o}", byte);
    }
  }
  return is_printable ? quoted : "$'" + quoted + '\'';
}

}  // namespace vxs
