// Makes the contents of a large file available as one string without reading it into memory.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "store/base/result.hh"

namespace vxs::tools {

inline constexpr const char* kTemporarySpaceHint = "set TMPDIR to a directory with more space";

/// A read-only mapping. Move-only. Truncating the file while it is mapped causes SIGBUS.
class MappedInput {
 public:
  /// `path` may be "-" for standard input. A pipe or a gzipped file is first expanded into an
  /// unnamed file in $TMPDIR, up to 4 GiB. Truncated gzip data gives a warning on stderr and the
  /// readable part. Errors: kIo.
  [[nodiscard]] static Result<MappedInput> open(const std::string& path);

  MappedInput(MappedInput&& other) noexcept : text_(std::exchange(other.text_, {})) {}
  MappedInput& operator=(MappedInput&&) = delete;
  ~MappedInput();

  /// Remains valid when this object is moved.
  [[nodiscard]] std::string_view text() const noexcept { return text_; }

 private:
  explicit MappedInput(std::string_view text) : text_(text) {}

  std::string_view text_;
};

}  // namespace vxs::tools
