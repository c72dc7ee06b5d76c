// The argument of --grep.
#pragma once

#include <regex.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"

namespace vxs::tools {

/// A POSIX extended regular expression. std::regex could overflow the stack on long values.
class GrepPattern {
 public:
  /// Errors: kInvalid, also for a pattern that could crash or hang glibc's engine.
  [[nodiscard]] static Result<GrepPattern> compile(const std::string& text, bool ignore_case);

  /// Whether the pattern matches any part of `text`.
  [[nodiscard]] bool is_found_in(const std::string& text) const;
  /// Returns false if the pattern matches no part of any substring of `text`. Only looks for the
  /// literal texts that a match must contain, which is much faster.
  [[nodiscard]] bool may_be_found_in(std::string_view text) const;

 private:
  GrepPattern() = default;

  std::shared_ptr<regex_t> regex_;
  std::vector<std::string>
      literals_;  ///< One for each alternative. In lower case if it is ignored.
  bool ignores_case_ = false;
};

}  // namespace vxs::tools
