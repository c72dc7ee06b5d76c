// The argument of --grep.
#pragma once

#include <regex.h>

#include <memory>
#include <string>

#include "store/base/result.hh"

namespace vxs::tools {

/// A POSIX extended regular expression. std::regex could overflow the stack on long values.
class GrepPattern {
 public:
  /// Errors: kInvalid, also for a pattern that could crash or hang glibc's engine.
  [[nodiscard]] static Result<GrepPattern> compile(const std::string& text, bool ignore_case);

  /// Whether the pattern matches any part of `text`.
  [[nodiscard]] bool is_found_in(const std::string& text) const;

 private:
  GrepPattern() = default;

  std::shared_ptr<regex_t> regex_;
};

}  // namespace vxs::tools
