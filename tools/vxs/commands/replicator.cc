#include "tools/vxs/commands/replicator.hh"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <iostream>

#include "tools/vxs/context/exit_code.hh"

namespace vxs::tools {

int execute_replicator(const Context& context, const std::string& command,
                       const std::vector<std::string>& arguments) {
  constexpr const char* kProgram = "vxenstored-replicate";
  std::vector<std::string> args{kProgram};
  if (!context.common.config.empty()) {
    args.insert(args.end(), {"--config", context.common.config});
  }
  args.push_back(command);
  if (context.json()) args.emplace_back("--json");
  args.insert(args.end(), arguments.begin(), arguments.end());
  std::vector<char*> argv;
  argv.reserve(args.size() + 1);
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  // /usr/sbin is usually not in an unprivileged user's PATH.
  const char* const path = std::getenv("PATH");
  setenv("PATH", ((path == nullptr ? "/usr/bin:/bin" : path) + std::string(":/usr/sbin")).c_str(),
         1);
  execvp(kProgram, argv.data());
  const int error = errno;
  std::cerr << "vxs: cannot execute " << kProgram << ": " << std::strerror(error) << "\nhint: vxs "
            << command << " needs " << kProgram
            << ", which is packaged separately because it depends on gRPC\n";
  return kExitUnavailable;
}

}  // namespace vxs::tools
