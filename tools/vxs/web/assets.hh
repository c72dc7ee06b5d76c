// The static files of the web UI (page/), which are embedded in the executable.
#pragma once

#include <span>
#include <string_view>

namespace vxs::web {

struct Asset {
  std::string_view name;  ///< File name, such as "app.js".
  std::string_view bytes;
};
[[nodiscard]] std::span<const Asset> assets();

}  // namespace vxs::web
