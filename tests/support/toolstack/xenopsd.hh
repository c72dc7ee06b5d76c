// A model of xenopsd, the domain manager of XCP-ng and XenServer, on one fake host. README.md in
// this directory names the sources and lists what is left out.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/toolstack/backends.hh"
#include "tests/support/toolstack/guest.hh"
#include "tests/support/toolstack/recorder.hh"
#include "tests/support/toolstack/watcher.hh"

namespace vxs::xenopsd {

/// An HVM guest with PV drivers, one disk (xvda) and one network interface.
struct Vm {
  std::string uuid, name;
};

/// The points during a migration at which a test can inspect the hosts.
enum class Stage : std::uint8_t {
  kPrepared,     ///< The destination has a paused domain with a temporary UUID. The source runs.
  kTransferred,  ///< The source is suspended, and the destination is introduced.
  kHandedOver,   ///< The source has a temporary UUID too, so no domain has the VM's own.
  kRunning,      ///< The destination runs with the VM's UUID. The source still exists.
};

/// The operations are those of atomics_of_operation and perform_exn in xenops_server.ml. Each
/// returns when the host is idle. They throw if a request fails, or if xenopsd would wait for a
/// watch event that the daemon has not sent.
class Xenopsd {
 public:
  /// `socket` is xenopsd's connection, `scripts` that of the hotplug scripts and QEMU's wrapper,
  /// and `kernel` the ring of dom0. All arguments must outlive this object.
  Xenopsd(support::FakeMachine& machine, support::FrameClient& socket,
          support::FrameClient& scripts, support::FrameClient& kernel);

  /// VM_start, followed by VM_unpause.
  void start(const Vm& vm);
  /// VM_reboot with a timeout, which sends the guest a request.
  void reboot(const Vm& vm);
  /// VM_poweroff with a timeout, followed by VM_remove.
  void shut_down(const Vm& vm);
  /// VM_poweroff without a timeout (a hard shutdown), followed by VM_remove.
  void destroy(const Vm& vm);
  /// The guest reboots, powers off or crashes on its own, and VM_check_state reacts: it restarts
  /// the VM after a reboot, and otherwise destroys the domain.
  void guest_shuts_down(const Vm& vm, support::ShutdownReason reason);
  /// VM_suspend, followed by VM_remove.
  void suspend(const Vm& vm);
  /// VM_resume, followed by VM_unpause.
  void resume(const Vm& vm);
  /// VM_migrate here and VM_receive_memory on `destination`, which may be this host.
  void migrate(const Vm& vm, Xenopsd& destination, const std::function<void(Stage)>& at_stage = {});
  /// The receiving half of a migration whose memory stream breaks.
  void fail_to_receive(const Vm& vm);

  /// Returns the domain whose handle is `uuid` (di_of_uuid). Throws if there is none.
  [[nodiscard]] std::uint32_t domid_of(const std::string& uuid) const { return domids_.at(uuid); }
  [[nodiscard]] Recorder& recorder() { return recorder_; }

  /// The domid that Xen assigns next.
  std::uint32_t next_domid = 1;

 private:
  struct Device;
  /// Holds when `path` has `value`. Without a value, holds when `path` exists or does not.
  struct Condition {
    std::string path;
    bool exists = true;
    std::optional<std::string> value{};
  };

  /// Runs the watcher, the backends and the guests until none has any events left.
  void settle();
  bool holds(const Condition& condition);
  void wait(const std::vector<Condition>& conditions);
  void wait_cancellably(const std::string& task, const std::vector<Condition>& good,
                        const std::vector<Condition>& bad = {});

  std::string domain_path(std::uint32_t domid);
  std::string private_path(std::uint32_t domid);
  std::string hotplug_node(const Device& device);

  void create(const Vm& vm, const std::string& final_uuid = {});
  void build(const Vm& vm);
  void plug_vbd(const Vm& vm);
  Device add_vif(const Vm& vm);
  void add_device(const Device& device, const Client::Nodes& backend, const Client::Nodes& frontend,
                  const Client::Nodes& private_nodes, const Client::Nodes& xenserver);
  void wait_for_plug(const Device& device);
  void start_device_model(const Vm& vm);
  void complete_start(const Vm& vm);
  void unpause(const Vm& vm);
  void read_state(const Vm& vm);

  void request_shutdown(const Vm& vm, const std::string& reason);
  void save(const Vm& vm);
  void request_hard_shutdown(const Device& device);
  void hard_shutdown(const Device& device);
  void release(const Device& device);
  void stop_device_model(std::uint32_t domid);
  void tear_down(const Vm& vm);
  void destroy_domain(const Vm& vm);
  void remove(const Vm& vm);

  Vm prepare_to_receive(const Vm& vm);
  void set_handle(const std::string& old_uuid, const std::string& new_uuid);
  void move_trees(const std::string& old_uuid, const std::string& new_uuid);

  Recorder recorder_;
  Client xs_, qemu_wrapper_;
  Backends backends_;
  Watcher watcher_;
  std::map<std::string, std::uint32_t> domids_;  ///< By handle.
  std::map<std::uint32_t, Guest> guests_;        ///< The domains that are not paused.
  int waits_ = 0;
};

}  // namespace vxs::xenopsd
