// Builds the history of dom5 step by step, as input for diagnose(). Each step writes the nodes that
// Xen's toolstack, drivers or hotplug scripts would write. These scenarios cover what the emulated
// host cannot record; tests/recordings has the rest.
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "store/history/format/refusal.hh"
#include "tools/vxs/diagnosis/model/diagnosis.hh"

namespace vxs::diagnosis {

inline constexpr std::string_view kXl = "xl[7963]";

class Scenario {
 public:
  Scenario();

  /// Advances the clock.
  Scenario& after(double seconds);
  /// Sets the author of the following changes. All changes between two calls to by() or after()
  /// belong to one transaction.
  Scenario& by(std::string_view name, DomId domid = 0);
  Scenario& by_guest() { return by("web1 (dom5)", 5); }
  /// A relative path is below the domain path.
  Scenario& write(const std::string& path, std::string_view value);
  Scenario& remove(const std::string& path);  ///< also removes the subtree
  Scenario& set_permissions(const std::string& path, std::vector<protocol::PermEntry> permissions);
  Scenario& event(std::string text, DomId domid = 5);
  Scenario& refuse(const store::Refusal& refusal, DomId domid = 5);
  /// Advances the clock. The changes until the next by() or after() are the net result of the gap.
  Scenario& gap(double seconds);

  // Actions of the toolstack.
  Scenario& create(
      std::string_view type = "pv");  ///< creates and builds the domain, adds a console
  Scenario& use_driver_domain();      ///< later backends are in netvm (dom1)
  Scenario& add_vif(int id = 0);
  Scenario& add_vbd(int id = 51712);
  Scenario& add_device(const std::string& kind, int id, const std::string& backend_type);
  Scenario& request_detach(const std::string& backend);
  /// Closes and removes one device.
  Scenario& remove_device(const std::string& frontend, const std::string& backend);
  Scenario& destroy();  ///< removes all devices and releases the domain
  // Actions of drivers and hotplug scripts.
  Scenario& backend_state(std::string_view state, const std::string& device = "vif/5/0");
  Scenario& frontend_state(std::string_view state, const std::string& device = "vif/0");
  Scenario& hotplug(std::string_view status, std::string_view error = "");
  Scenario& run_block_script();
  Scenario& ready_vif() { return backend_state("2").hotplug("connected"); }
  Scenario& ready_vbd() { return backend_state("2", "vbd/5/51712").run_block_script(); }
  Scenario& connect_vif();  ///< takes a newly added vif to the Connected state
  Scenario& connect_vbd();
  /// Starts a VM with a disk and a vif, and lets it run for ten minutes.
  Scenario& run(std::string_view type = "pv");
  Scenario& shut_down(std::string_view reason) { return event("shutdown " + std::string(reason)); }
  Scenario& release() { return event("released"); }

  /// Starts a new instance with the same domid. Existing nodes remain.
  Scenario& next_instance();
  [[nodiscard]] Diagnosis diagnose();
  /// Returns the verdict, followed by the device and cause of the first finding if there is one:
  /// "healthy", "in_progress vif0 waiting" or "failed guest_crashed".
  [[nodiscard]] std::string result();
  /// Returns the summary and the hint.
  [[nodiscard]] std::string text();
  /// Returns each device's outcome, as in "vif0 connected, xvda not_needed".
  [[nodiscard]] std::string outcomes();

  InstanceHistory history;
  /// The toolstack process. Change it to model a second command, such as `xl destroy`.
  std::string toolstack{kXl};

 private:
  Record& record();
  void add(NodeChange change);
  [[nodiscard]] std::string backend_path(const std::string& device) const;
  Scenario& by_backend();

  std::int64_t time_us_ = 1'000'000'000;
  Seq seq_ = 100;
  Actor actor_;
  DomId backend_domid_ = 0;
  std::set<std::string> nodes_;
};

}  // namespace vxs::diagnosis
