// Restricts a run to steps for which both daemons must behave identically.
//
// C xenstored 4.17 copies nodes lazily and detects conflicts by generation (E1, E2). vxenstored
// takes a snapshot and replays the requests (docs/explanation/architecture.md, "Transactions").
// Their replies agree as long as no node accessed by an open transaction is changed from outside
// it. The filter therefore enforces these rules:
//
// - The tree is divided into regions. An open transaction is confined to one region and has
//   exclusive write access to it.
// - Everything outside the regions (/, /tool, special nodes and the existence of the region roots)
//   changes only while no transaction is open.
// - Domains are created, destroyed, released and given a target only while no transaction is open,
//   because these operations change domain records and may remove nodes anywhere.
// - 4.17 retains a dead domain, with its ring page and watches, while another domain targets it. A
//   target is therefore destroyed only after, or together with, the domains that target it, and
//   targets never form a cycle.
// - A transaction does not recreate an implicit parent that it has removed with an ancestor. Only
//   C xenstored would fire the watches on that parent (D12).
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "tests/integration/differential/step.hh"

namespace vxs::differential {

// The root paths of the regions.
constexpr std::array<std::string_view, 6> kRegions = {"/r0", "/r1", "/r2", "/r3", "/r4", "/local"};

// Returns the region that contains `absolute_path`, or nullopt if it is outside all regions.
std::optional<std::string_view> region_of(std::string_view absolute_path);

// The state of the guests before a step, as reported by the fake hypervisor. Indexed by client.
struct GuestState {
  // True for sockets, and for guests whose event channel is bound.
  std::array<bool, kClients> reachable{};
  std::array<bool, kClients> exists{};     // The guest's domain exists.
  std::array<bool, kClients> suspended{};  // The domain is shut down with reason "suspend".
};

// Tracks the open transactions and domains of a run, and decides which steps may be executed.
class StepFilter {
 public:
  // Returns true if both daemons must handle `step` identically in the current state.
  [[nodiscard]] bool admits(const Step& step) const;

  // Records an executed step. `succeeded` is false if the reply was an error.
  void record_step(const Step& step, bool succeeded);
  // Updates the guest state. Must be called before the first step and after each step.
  void set_guest_state(const GuestState& guest_state);

  [[nodiscard]] const GuestState& guest_state() const { return guest_state_; }

  [[nodiscard]] bool is_open(unsigned client, int slot) const;
  // Returns the region owned by a transaction, which must be open.
  [[nodiscard]] const std::string& region(unsigned client, int slot) const;
  [[nodiscard]] bool is_locked(std::string_view region) const;
  [[nodiscard]] unsigned open_count() const;
  // Returns true if the region's root node may have been removed.
  [[nodiscard]] bool is_root_missing(std::string_view region) const {
    return missing_roots_.contains(region);
  }

 private:
  [[nodiscard]] bool admits_machine(const Step& step) const;
  [[nodiscard]] bool admits_target(const Step& step) const;
  // Returns true if one of the step's domains is the target of a domain that is not in the step.
  [[nodiscard]] bool destroys_target(const Step& step) const;
  [[nodiscard]] bool admits_write(const Step& step, const std::string& path) const;
  [[nodiscard]] bool admits_read(const Step& step, const std::string& path) const;
  void close_all(unsigned client);
  void record_parents(const Step& step, const std::string& path);

  GuestState guest_state_;
  // Every target that each guest has had. 4.17 retains previous targets as well.
  std::array<std::set<uint32_t>, kClients> targets_;
  // Guests that suspended and kept their event channel. After a cancelled suspend, 4.17 resets the
  // ring on INTRODUCE and vxenstored does not (F3). The harness cannot resynchronise the daemons
  // after that.
  std::array<bool, kClients> suspended_{};
  std::array<std::array<std::optional<std::string>, kSlots>, kClients> transaction_regions_;
  // The nodes that each region's last transaction wrote, and their ancestors, with a trailing
  // slash.
  enum class Parent : std::uint8_t { kImplicit, kRemovedWithAncestor, kNamed };
  std::map<std::string, Parent> parents_;
  std::set<std::string, std::less<>> missing_roots_{kRegions.begin(), kRegions.end()};
};

}  // namespace vxs::differential
