// Joins the domains that a VM had on several hosts into one sequence. Reads neither the clock nor a
// repository.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/vxs/context/history_copy.hh"
#include "tools/vxs/diagnosis/model/diagnosis.hh"

namespace vxs::tools {

/// One domain instance on one host.
struct HostedInstance {
  std::string host;
  std::optional<HistoryCopy> copy;  ///< nullopt for this host
  std::string operand;              ///< Selects the domain in the history of `host`.
  Seq first_seq = 0;
  diagnosis::Diagnosis diagnosis;

  [[nodiscard]] const diagnosis::Lifecycle& vm() const { return diagnosis.vm; }
  /// Whether the VM was in this domain at the end of the host's history.
  [[nodiscard]] bool holds_vm() const {
    return !vm().ended_at && !vm().migrated_out_at && !vm().awaits_migration;
  }
  [[nodiscard]] bool is_stale() const { return copy && copy->is_stale(); }
};

struct ItineraryEvent {
  const HostedInstance* hosted = nullptr;
  std::string_view kind;                ///< See "itinerary" in docs/schema.
  std::optional<std::int64_t> time_us;  ///< By this machine's clock.
  std::string message;                  ///< Not escaped.
};

struct Itinerary {
  const HostedInstance* subject = nullptr;  ///< The domain that the user most probably means.
  /// The events of the subject's VM in order, and then the other VMs that had its name.
  std::vector<ItineraryEvent> events;
};

/// Domains belong to one VM if they have the same UUID. The result points into `instances`, which
/// must not be empty.
[[nodiscard]] Itinerary build_itinerary(const std::vector<HostedInstance>& instances);

}  // namespace vxs::tools
