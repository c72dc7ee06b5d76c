// `vxs fleet`: executes `vxenstored-replicate fleet`, so that vxs itself does not depend on gRPC.
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <iostream>

#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"

namespace vxs::tools {
namespace {

constexpr const char* kProgram = "vxenstored-replicate";

}  // namespace

int run(Context& context, const FleetOptions& options) {
  std::vector<std::string> words{kProgram};
  if (!context.common.config.empty()) {
    words.insert(words.end(), {"--config", context.common.config});
  }
  words.emplace_back("fleet");
  if (context.json()) words.emplace_back("--json");
  words.insert(words.end(), options.arguments.begin(), options.arguments.end());
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  // /usr/sbin is usually not in an unprivileged user's PATH.
  const char* const path = std::getenv("PATH");
  setenv("PATH", ((path == nullptr ? "/usr/bin:/bin" : path) + std::string(":/usr/sbin")).c_str(),
         1);
  execvp(kProgram, argv.data());
  const int error = errno;
  std::cerr << "vxs: cannot execute " << kProgram << ": " << std::strerror(error)
            << "\nhint: vxs fleet needs " << kProgram
            << ", which is packaged separately because it depends on gRPC\n";
  return kExitUnreadable;
}

}  // namespace vxs::tools
