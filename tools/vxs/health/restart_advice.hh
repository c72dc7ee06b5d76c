// The steps that start vxenstored and its clients again. They depend on the host's launcher and
// toolstack.
#pragma once

#include <string>

namespace vxs::tools {

/// Each member consists of whole sentences.
struct RestartAdvice {
  std::string start_daemon;
  std::string restart_clients;
};

/// Returns the advice for the daemon on `socket`. `root` is a prefix for the paths of the host's
/// files.
[[nodiscard]] RestartAdvice find_restart_advice(const std::string& socket,
                                                const std::string& root = "");

}  // namespace vxs::tools
