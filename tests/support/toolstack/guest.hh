// A running Linux guest with a guest agent. It connects its devices and obeys control/shutdown.
#pragma once

#include <optional>
#include <vector>

#include "tests/support/fake_guest.hh"
#include "tests/support/toolstack/drivers.hh"
#include "tests/support/toolstack/recorder.hh"

namespace vxs::xenopsd {

class Guest {
 public:
  /// Boots or resumes the guest. The domain must have been introduced.
  Guest(Recorder& recorder, std::uint32_t domid);

  /// Handles the guest's watch events. Returns false if there were none.
  bool run();
  /// Starts to shut down. Except for a suspend or a crash, run() first closes the devices.
  void shut_down(support::ShutdownReason reason);

 private:
  void handle_request();
  /// Returns true when all devices are closed.
  bool close_devices();
  void halt();

  Recorder& recorder_;
  support::FakeGuest ring_;
  std::optional<Client> xs_;  ///< Empty once the domain has shut down.
  std::vector<support::Device> devices_;
  std::optional<support::ShutdownReason> reason_;
};

}  // namespace vxs::xenopsd
