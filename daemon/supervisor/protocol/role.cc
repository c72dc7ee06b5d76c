#include "daemon/supervisor/protocol/role.hh"

#include <cstdlib>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::supervisor {

Role Role::from_environment() {
  const char* const variable = std::getenv(kRoleVariable);
  std::string_view text = variable != nullptr ? variable : "";
  const std::string_view name = consume_until(text, ':');
  Role role;
  if (const auto fd = parse_integer<int>(text)) {
    if (name == "daemon") role = {Kind::kDaemon, *fd};
    if (name == "supervisor") role = {Kind::kReexecutedSupervisor, *fd};
  }
  ::unsetenv(kRoleVariable);
  return role;
}

std::string Role::to_text() const {
  return (kind == Kind::kDaemon ? "daemon:" : "supervisor:") + std::to_string(channel);
}

}  // namespace vxs::supervisor
