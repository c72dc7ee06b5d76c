// The dom0 kernel's backend drivers, and xenopsd's hotplug scripts. udev runs the scripts, because
// the installed xenopsd.conf sets run_hotplug_scripts=false (scripts/make-custom-xenopsd.conf).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "tests/support/toolstack/drivers.hh"
#include "tests/support/toolstack/recorder.hh"

namespace vxs::xenopsd {

class Backends {
 public:
  Backends(Recorder& recorder, support::FrameClient& kernel, support::FrameClient& scripts);

  /// Handles the kernel's watch events. Returns false if there were none.
  bool run();
  /// Lets the vif scripts write `hotplug-status`. xenopsd does not wait for this last step.
  void finish_scripts();

 private:
  void probe(const std::string& backend);
  void update(const std::string& backend);
  void run_script(const support::Device& device, bool is_add);

  Client kernel_, scripts_;
  std::map<std::string, support::Device> devices_;  ///< By the backend's path, relative to dom0.
  std::vector<std::string> unwritten_statuses_;
};

}  // namespace vxs::xenopsd
