#include "tests/support/shell.hh"

#include <array>
#include <cstdio>
#include <stdexcept>

namespace vxs::support {

ShellResult run_in_shell(const std::string& command) {
  std::FILE* const pipe = ::popen(command.c_str(), "r");
  if (pipe == nullptr) throw std::runtime_error("cannot start a shell for: " + command);
  ShellResult result;
  std::array<char, 65536> chunk{};
  while (const std::size_t count = std::fread(chunk.data(), 1, chunk.size(), pipe)) {
    result.output.append(chunk.data(), count);
  }
  result.wait_status = ::pclose(pipe);
  return result;
}

}  // namespace vxs::support
