// The files of page/, which are part of the program.
#pragma once

#include <span>
#include <string_view>

namespace vxs::web {

struct Asset {
  std::string_view name;  ///< "timeline.js"
  std::string_view bytes;
};
[[nodiscard]] std::span<const Asset> assets();

}  // namespace vxs::web
