// Tells an open page whether the daemon responds, without blocking and without starting a process.
#pragma once

#include <string>
#include <utility>

#include "store/base/descriptor.hh"

namespace vxs::web {

class DaemonProbe {
 public:
  explicit DaemonProbe(std::string socket_path) : socket_path_(std::move(socket_path)) {}

  /// Collects the reply to the previous call's query, and sends the next one. Returns "silent" if
  /// there is no daemon or no reply, "" if that is not known yet, and otherwise a text that changes
  /// when the daemon is replaced or when its journal or history changes state.
  [[nodiscard]] const std::string& poll();

 private:
  void receive();
  void send();

  std::string socket_path_;
  Descriptor socket_;
  std::string input_, state_;
  bool awaits_reply_ = false;
};

}  // namespace vxs::web
