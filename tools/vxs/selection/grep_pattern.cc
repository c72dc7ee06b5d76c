#include "tools/vxs/selection/grep_pattern.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <vector>

#include "store/base/numbers.hh"

namespace vxs::tools {
namespace {

/// Returns the position of the "]" that ends the bracket expression at `start`, or npos.
std::size_t bracket_end(std::string_view pattern, std::size_t start) {
  // A "]" is literal in the first position.
  for (std::size_t i = start + (pattern.substr(start).starts_with("[^") ? 2 : 1), first = i;
       i < pattern.size(); ++i) {
    if (pattern[i] == ']' && i != first) return i;
    const std::string_view opening = pattern.substr(i, 2);
    if (opening != "[:" && opening != "[." && opening != "[=") continue;
    i = pattern.find(std::string{opening[1], ']'}, i + 2);
    if (i == std::string_view::npos) break;
    ++i;
  }
  return std::string_view::npos;
}

/// Returns the reason why `pattern` could crash or hang glibc's regular expression engine, or "".
/// Syntax errors are left to regcomp().
std::string check_complexity(std::string_view pattern) {
  constexpr std::size_t kMaxSize = 1000;
  constexpr std::size_t kMaxNesting = 20;
  if (pattern.size() > kMaxSize) return fmt::format("longer than {} bytes", kMaxSize);
  // regcomp() copies an atom for each repetition, so `size` counts the atoms after that expansion.
  std::size_t size = 0;
  std::size_t atom_start = 0;  // `size` before the last atom or group
  std::vector<std::size_t> group_starts;
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    const char c = pattern[i];
    if (c == '(') {
      group_starts.push_back(atom_start = size++);
      if (group_starts.size() > kMaxNesting)
        return fmt::format("more than {} nested groups", kMaxNesting);
    } else if (c == ')' && !group_starts.empty()) {
      atom_start = group_starts.back();
      group_starts.pop_back();
    } else if (c == '+') {
      size += size - atom_start;
    } else if (c == '{') {
      const std::string_view bounds = pattern.substr(i, pattern.find('}', i) - i);
      // The last number is the largest: {N}, {N,} or {M,N}.
      const std::size_t last = bounds.find_last_of("{,", bounds.size() - 2) + 1;
      std::string_view digits = bounds.substr(last);
      const std::uint16_t count = consume_integer<std::uint16_t>(digits).value_or(1);
      size += (size - atom_start) * count;
      i += bounds.size();
    } else if (c == '*' || c == '?') {
      ++size;
    } else {
      atom_start = size++;
      if (c == '[') i = std::min(bracket_end(pattern, i), pattern.size());
      if (c == '\\' && ++i < pattern.size() && pattern[i] >= '1' && pattern[i] <= '9') {
        return "back-references are not supported";
      }
    }
    if (size > kMaxSize) return "too many repetitions";
  }
  return {};
}

/// Returns the longest text, possibly empty, that each alternative of a valid pattern requires.
std::vector<std::string> required_literals(std::string_view pattern) {
  constexpr std::string_view kSpecial = "\\.[]()|^$*+?{}";
  std::vector<std::string> literals(1);
  std::string run;
  std::size_t depth = 0;
  const auto end_run = [&] {
    if (run.size() > literals.back().size()) literals.back() = run;
    run.clear();
  };
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    const char c = pattern[i];
    const bool is_escape = c == '\\' && ++i < pattern.size();
    // An escaped ordinary character may be a class or an anchor, such as \w or \<.
    if (kSpecial.find(is_escape ? pattern[i] : c) == std::string_view::npos ? !is_escape
                                                                            : is_escape) {
      if (depth == 0) run += pattern[i];
      continue;
    }
    const bool repeats = c == '*' || c == '+' || c == '?' || c == '{';
    if (repeats && !run.empty()) run.pop_back();
    end_run();
    if (c == '{') i = std::min(pattern.find('}', i), pattern.size());
    if (c == '[') i = std::min(bracket_end(pattern, i), pattern.size());
    if (c == '(') ++depth;
    if (c == ')' && depth > 0) --depth;
    if (c == '|' && depth == 0) literals.emplace_back();
  }
  end_run();
  return literals;
}

std::string fold_ascii_case(std::string_view text) {
  std::string folded(text);
  for (char& c : folded) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return folded;
}

}  // namespace

Result<GrepPattern> GrepPattern::compile(const std::string& text, bool ignore_case) {
  if (const std::string reason = check_complexity(text); !reason.empty()) {
    return invalid("invalid regular expression for --grep: " + reason);
  }
  auto regex = std::make_unique<regex_t>();
  const int flags = REG_EXTENDED | REG_NOSUB | (ignore_case ? REG_ICASE : 0);
  if (const int error = regcomp(regex.get(), text.c_str(), flags); error != 0) {
    std::array<char, 128> cause{};
    regerror(error, regex.get(), cause.data(), cause.size());
    return invalid(fmt::format("invalid regular expression '{}': {}", text, cause.data()));
  }
  GrepPattern pattern;
  pattern.ignores_case_ = ignore_case;
  pattern.literals_ = required_literals(text);
  for (std::string& literal : pattern.literals_) {
    if (ignore_case) literal = fold_ascii_case(literal);
  }
  pattern.regex_.reset(regex.release(), [](regex_t* compiled) {
    regfree(compiled);
    std::default_delete<regex_t>()(compiled);
  });
  return pattern;
}

bool GrepPattern::is_found_in(const std::string& text) const {
  return regexec(regex_.get(), text.c_str(), 0, nullptr, 0) == 0;
}

bool GrepPattern::may_be_found_in(std::string_view text) const {
  const std::string folded = ignores_case_ ? fold_ascii_case(text) : std::string();
  if (ignores_case_) text = folded;
  return std::ranges::any_of(literals_, [text](std::string_view literal) {
    return text.find(literal) != std::string_view::npos;
  });
}

}  // namespace vxs::tools
