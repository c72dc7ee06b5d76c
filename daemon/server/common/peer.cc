#include "daemon/server/common/peer.hh"

#include <fmt/format.h>

#include "protocol/escape.hh"

namespace vxs::daemon {

std::string Peer::describe() const {
  std::string text = fmt::format("dom{} connection {}", caller.domid, id);
  if (pid != 0) {
    text += fmt::format(" (pid {} {}{}{})", pid, protocol::escaped(command),
                        is_forwarded() ? " on " : "", host);
  }
  return text;
}

}  // namespace vxs::daemon
