// Builds the history of a domain instance step by step, as input for diagnose(). Each step writes
// the nodes that Xen's toolstack, drivers or hotplug scripts would write.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "store/diagnosis/diagnosis.hh"

namespace vxs::diagnosis {

inline constexpr std::string_view kXl = "xl[7963]";

class Story {
 public:
  explicit Story(DomId domid = 5);

  /// Advances the clock.
  Story& after(double seconds);
  /// Sets the author of the following changes. All changes between two calls to by() or after()
  /// belong to one transaction.
  Story& by(std::string_view name, DomId domid = 0);
  Story& write(const std::string& path, std::string_view value);
  Story& remove(const std::string& path);  ///< also removes the subtree
  Story& permit(const std::string& path, std::vector<protocol::PermEntry> permissions);

  // Actions of libxl.
  Story& create();     ///< writes the domain path and console, then calls introduce()
  Story& introduce();  ///< introduces the domain
  Story& add_vif(int id = 0);
  Story& add_vbd(int id = 51712);
  Story& add_device(const std::string& kind, int id, const std::string& back_class);
  /// Closes and removes one device.
  Story& take_away(const std::string& frontend, const std::string& backend);
  Story& destroy();  ///< removes all devices and releases the domain
  // Actions of drivers and hotplug scripts.
  Story& back(std::string_view state, const std::string& device = "vif/5/0");
  Story& front(std::string_view state, const std::string& device = "vif/0");
  Story& hotplug(std::string_view status, std::string_view error = "");
  Story& found_disk();
  Story& connect_vif();  ///< takes a newly added vif to the Connected state
  Story& connect_vbd();
  Story& shut_down(Shutdown how, std::string_view reason);
  Story& released();

  /// Starts a new instance with the same domid. Existing nodes remain as orphaned nodes.
  Story& next_life();
  [[nodiscard]] Diagnosis diagnose();

  Life life;

 private:
  NodeChange& add(const std::string& path);
  void make_parents(const std::string& path);
  [[nodiscard]] Mark now() const { return {time_us_, seq_, by_}; }

  std::int64_t time_us_ = 1'000'000'000;
  Seq seq_ = 100;
  Actor by_;
  std::map<std::string, NodeChange, std::less<>> tree_;
};

}  // namespace vxs::diagnosis
