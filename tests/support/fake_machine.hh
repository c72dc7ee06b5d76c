// A fake Xen host on which the test acts as the toolstack: it creates, shuts down and destroys
// domains, and reuses their domids. tests/fakexen/machine.hh describes the model. Daemons find the
// machine through the FAKEXEN_DIR environment variable.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "tests/fakexen/machine.hh"
#include "tests/support/eventually.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::support {

// Shutdown reasons; see SHUTDOWN_* in xen/sched.h.
enum ShutdownReason : uint32_t {
  kPoweroff = 0,
  kReboot = 1,
  kSuspend = 2,
  kCrash = 3,
  kSoftReset = 5
};

// Methods throw std::system_error on failure. The constructor sets SIGPIPE to be ignored in this
// process, because writing to a daemon that has just exited would raise it.
class FakeMachine {
 public:
  FakeMachine();

  [[nodiscard]] const std::string& dir() const { return dir_.path(); }
  [[nodiscard]] fakexen::Machine& machine() { return machine_; }

  // Creates a domain with a unique handle, or with the given handle.
  fakexen::Domain create_domain(uint32_t domid);
  fakexen::Domain create_domain(uint32_t domid, const fakexen::Uuid& handle, bool has_ring = true);
  void set_handle(uint32_t domid, const fakexen::Uuid& handle);
  void shutdown(uint32_t domid, ShutdownReason reason = kPoweroff);
  void resume(uint32_t domid);
  // Destroys several domains atomically, such as a guest and its stub domain. Each domain remains
  // in the dying state until the daemon unmaps its page.
  void destroy(const std::vector<uint32_t>& domids);
  void destroy(uint32_t domid) { destroy(std::vector<uint32_t>{domid}); }
  // Waits until the domain no longer exists in Xen. Returns false on timeout.
  bool wait_until_gone(uint32_t domid, std::chrono::milliseconds timeout = kDefaultTimeout);
  // Waits until the process bound to VIRQ_DOM_EXC has consumed and unmasked it. Returns false on
  // timeout.
  bool wait_until_virq_handled(std::chrono::milliseconds timeout = kDefaultTimeout);
  // Closes all ports, using a soft reset if the domain is shut down and EVTCHNOP_reset otherwise.
  // Then allocates a new store port and returns it.
  fakexen::Port soft_reset(uint32_t domid);
  // Raises a spurious VIRQ_DOM_EXC.
  void raise_domain_exception() { machine_.raise_virq(fakexen::kVirqDomExc); }

 private:
  TempDir dir_{"/dev/shm"};
  fakexen::Machine machine_{dir_.path()};
  uint8_t handle_counter_ = 0;
};

}  // namespace vxs::support
