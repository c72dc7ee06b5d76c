// The options of `vxs log` that control its output.
#pragma once

#include <cstdint>

namespace vxs::tools {

struct LogStyle {
  bool graph = false;  ///< As text, it excludes `reverse` and `follow`.
  bool patch = false, oneline = false;
  bool commits = false;  ///< Show commit IDs in the compact format too.
  bool reverse = false, follow = false;
  std::uint64_t limit = 0;  ///< Show only this many of the newest entries. 0 means all.
};

}  // namespace vxs::tools
