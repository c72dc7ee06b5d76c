// read_text() reads a whole file of /proc, of the configuration, or of another program.
// The daemon reads its state through Env instead, so that tests can make those reads fail.
#pragma once

#include <array>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <string>

#include <tl/expected.hpp>

namespace vxs::store {

/// All bytes of the file, also if it does not tell its size. Any thread. The error is the errno of
/// opening or reading: EISDIR for a directory, ESRCH for a file of a process that has just ended.
/// An iterator over a stream throws in these cases, so tools/docs-check refuses those iterators.
[[nodiscard]] inline tl::expected<std::string, int> read_text(const std::string& path) {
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

}  // namespace vxs::store
