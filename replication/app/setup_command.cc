#include "replication/app/setup_command.hh"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "replication/app/exit_status.hh"

namespace vxs::replication {

std::vector<std::string> setup_arguments(std::vector<std::string> arguments) {
  // vxs runs `[--config FILE] pool [--json] COMMAND ...`. Both options are passed on, so that
  // pool-setup rejects them rather than working on another configuration than the user expects.
  std::size_t at = arguments.size() > 2 && arguments[0] == "--config" ? 2 : 0;
  const auto is_next = [&](const char* word) {
    return at < arguments.size() && arguments[at] == word;
  };
  const auto erase_next = [&] { arguments.erase(arguments.begin() + static_cast<long>(at)); };
  if (!is_next("pool")) return {};
  erase_next();
  if (is_next("--json")) ++at;
  if (is_next("help")) {
    erase_next();
    arguments.emplace_back("--help");
  }
  if (std::ranges::none_of(kSetupCommands, is_next, &SetupCommand::name)) return {};
  std::ranges::rotate(arguments, arguments.begin() + static_cast<long>(at));
  return arguments;
}

int execute_setup(std::vector<std::string> arguments) {
  std::error_code ignored;
  const auto directory = std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path();
  std::string program = directory / "pool-setup";  // in a build tree
  if (!std::filesystem::exists(program, ignored)) {
    program = directory.parent_path() / "lib/vxenstored/pool-setup";
  }
  std::vector<char*> argv{program.data()};
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  execv(program.c_str(), argv.data());
  Error error = os_error("cannot execute", program, errno).value();
  error.hint = "the set-up commands need python3";
  return report_error(kExitUnavailable, error);
}

}  // namespace vxs::replication
