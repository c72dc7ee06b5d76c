// Makes a private copy of a file available as one string. A log can grow or be truncated while it
// is read, and a mapping of the original would then cause SIGBUS.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "store/base/result.hh"

namespace vxs::tools {

/// A read-only mapping. Move-only.
class MappedInput {
 public:
  /// Copies `path`, which may be gzipped or "-" for standard input, into an unnamed file in
  /// `directory`, or into memory if that is empty. Truncated gzip data gives a warning on stderr
  /// and the readable part. Errors: kIo, with the code EFBIG if the text exceeds `max_bytes`.
  [[nodiscard]] static Result<MappedInput> open(const std::string& path, std::uint64_t max_bytes,
                                                const std::string& directory = "");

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
