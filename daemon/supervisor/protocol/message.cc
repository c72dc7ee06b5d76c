#include "daemon/supervisor/protocol/message.hh"

#include <sys/wait.h>

#include <algorithm>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::supervisor {

bool is_valid_name(std::string_view name) noexcept {
  const auto allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
  };
  return !name.empty() && name.size() <= kMaxNameSize &&
         std::all_of(name.begin(), name.end(), allowed);
}

std::string client_name(std::uint64_t n) { return std::string(kClientPrefix) + std::to_string(n); }

std::optional<std::uint64_t> client_number(std::string_view name) noexcept {
  if (!consume_prefix(name, kClientPrefix)) return std::nullopt;
  return parse_integer<std::uint64_t>(name);
}

bool carries_descriptor(MessageType type) noexcept {
  return type == MessageType::kKept || type == MessageType::kAccepted ||
         type == MessageType::kKeep || type == MessageType::kExec ||
         type == MessageType::kHandover || type == MessageType::kReexec;
}

bool is_planned_restart(int wait_status) noexcept {
  return WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == kPlannedRestartExitCode;
}

bool is_load_failure(int wait_status) noexcept {
  return WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == 127;
}

std::string describe_status(int wait_status) {
  if (WIFSIGNALED(wait_status)) return "signal " + std::to_string(WTERMSIG(wait_status));
  return "exit status " + std::to_string(WEXITSTATUS(wait_status));
}

}  // namespace vxs::supervisor
