// Runs `vxenstored-replicate pool`, so that vxs itself does not depend on gRPC.
#pragma once

#include <cstdlib>
#include <string>
#include <vector>

#include "tools/vxs/context/source_options.hh"

namespace vxs::tools {

inline constexpr const char* kReplicatorProgram = "vxenstored-replicate";

/// Returns the command line up to "pool". Adds /usr/sbin, which an unprivileged user usually lacks,
/// to the PATH of this process.
[[nodiscard]] inline std::vector<std::string> prepare_pool_command(const CommonOptions& common) {
  const char* const path = std::getenv("PATH");
  setenv("PATH", ((path == nullptr ? "/usr/bin:/bin" : path) + std::string(":/usr/sbin")).c_str(),
         1);
  std::vector<std::string> args = source_arguments(common, Subject::kPool);
  args.insert(args.begin(), kReplicatorProgram);
  args.emplace_back("pool");
  return args;
}

}  // namespace vxs::tools
