// The two ways to replace a small file atomically. Both create `<path>.tmp` afresh and rename it,
// so they never write through a link at either name. Concurrent writers of one path need a lock, or
// a reader may see an incomplete file.
#pragma once

#include <sys/types.h>

#include <cerrno>
#include <optional>
#include <string>
#include <string_view>

#include "store/base/env.hh"
#include "store/base/result.hh"

namespace vxs {

/// Replaces `path` with a file that contains `text`. Does not sync, so the file
/// survives a crash of the process but not of the host. Returns an errno value on failure.
[[nodiscard]] Result<void, int> replace_file(const std::string& path, std::string_view text,
                                             mode_t mode = 0644);

/// Durably replaces `path` with a file of mode 0600. After a failure or a power cut, the file has
/// either its old or its new contents.
[[nodiscard]] Result<void> write_state_file(Env& env, const std::string& path,
                                            std::string_view text);

/// Reads a safety record. Returns nullopt only if the file does not exist. Fails if it is
/// unreadable or `parse` returns nullopt; the hint then offers to delete it, and states the
/// `consequence`.
template <typename Parser>
[[nodiscard]] auto read_state_file(Env& env, const std::string& path, Parser parse,
                                   const std::string& consequence)
    -> Result<decltype(parse(std::string()))> {
  const std::string hint = "delete it, which " + consequence;
  const auto text = env.read_file(path);
  if (!text) {
    const int code = text.error().code;
    if (code == ENOENT || code == ENOTDIR) return std::nullopt;
    return with_hint(os_error("cannot read", path, code), "make the file readable, or " + hint);
  }
  if (auto record = parse(*text)) return record;
  return damaged("cannot read " + path + ": the file is malformed", hint);
}

}  // namespace vxs
