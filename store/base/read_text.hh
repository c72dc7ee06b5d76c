// Reads whole files that do not belong to the store, such as /proc entries and configuration files.
// The daemon reads its own state through Env instead, so that tests can inject failures.
#pragma once

#include <array>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <string>

#include "store/base/result.hh"

namespace vxs {

/// Returns the contents of a file, even one that does not report its size. Thread-safe. On failure,
/// returns the errno from opening or reading, such as EISDIR for a directory or ESRCH for a /proc
/// file of a process that has just exited. Stream iterators throw in those cases, so
/// tools/dev/docs-check rejects their use.
[[nodiscard]] inline Result<std::string, int> read_text(const std::string& path) {
  const auto close = [](std::FILE* file) { (void)std::fclose(file); };
  const std::unique_ptr<std::FILE, decltype(close)> file(std::fopen(path.c_str(), "re"), close);
  if (!file) return tl::unexpected(errno);
  std::string text;
  std::array<char, 4096> chunk;
  for (std::size_t count = chunk.size(); count == chunk.size();) {
    count = std::fread(chunk.data(), 1, chunk.size(), file.get());
    if (std::ferror(file.get()) != 0) return tl::unexpected(errno);
    text.append(chunk.data(), count);
  }
  return text;
}

}  // namespace vxs
