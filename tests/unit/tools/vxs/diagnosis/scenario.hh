// Builds the history of a domain instance step by step, as input for diagnose(). Each step writes
// the nodes that Xen's toolstack, drivers or hotplug scripts would write.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "tools/vxs/diagnosis/rules/diagnosis.hh"

namespace vxs::diagnosis {

inline constexpr std::string_view kXl = "xl[7963]";

class Scenario {
 public:
  explicit Scenario(DomId domid = 5);

  /// Advances the clock.
  Scenario& after(double seconds);
  /// Sets the author of the following changes. All changes between two calls to by() or after()
  /// belong to one transaction.
  Scenario& by(std::string_view name, DomId domid = 0);
  Scenario& write(const std::string& path, std::string_view value);
  Scenario& remove(const std::string& path);  ///< also removes the subtree
  Scenario& set_permissions(const std::string& path, std::vector<protocol::PermEntry> permissions);

  // Actions of libxl.
  Scenario& create();     ///< writes the domain path and console, then calls introduce()
  Scenario& introduce();  ///< introduces the domain
  Scenario& add_vif(int id = 0);
  Scenario& add_vbd(int id = 51712);
  Scenario& add_device(const std::string& kind, int id, const std::string& backend_type);
  /// Closes and removes one device.
  Scenario& remove_device(const std::string& frontend, const std::string& backend);
  Scenario& destroy();  ///< removes all devices and releases the domain
  // Actions of drivers and hotplug scripts.
  Scenario& backend_state(std::string_view state, const std::string& device = "vif/5/0");
  Scenario& frontend_state(std::string_view state, const std::string& device = "vif/0");
  Scenario& hotplug(std::string_view status, std::string_view error = "");
  Scenario& run_block_script();
  Scenario& connect_vif();  ///< takes a newly added vif to the Connected state
  Scenario& connect_vbd();
  Scenario& shut_down(Shutdown kind, std::string_view reason);
  Scenario& release();

  /// Starts a new instance with the same domid. Existing nodes remain as orphaned nodes.
  Scenario& next_instance();
  [[nodiscard]] Diagnosis diagnose();

  InstanceHistory instance;

 private:
  NodeChange& add(const std::string& path);
  void make_parents(const std::string& path);
  [[nodiscard]] Stamp now() const { return {time_us_, seq_, actor_}; }

  std::int64_t time_us_ = 1'000'000'000;
  Seq seq_ = 100;
  Actor actor_;
  std::map<std::string, NodeChange, std::less<>> tree_;
};

}  // namespace vxs::diagnosis
