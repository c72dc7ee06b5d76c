#include "tools/vxs/diagnosis/model/findings.hh"

#include <array>

namespace vxs::diagnosis {
namespace {

/// Returns the name of an enumerator. `last` is the last one, so that none can lack a name.
template <auto last, typename... Names>
std::string_view enumerator_name(decltype(last) value, Names... names) noexcept {
  static_assert(sizeof...(names) == static_cast<std::size_t>(last) + 1);
  return std::array{std::string_view(names)...}[static_cast<std::size_t>(value)];
}

}  // namespace

std::string_view name_of(Verdict verdict) noexcept {
  return enumerator_name<Verdict::kFailed>(verdict, "healthy", "in_progress", "unknown", "failed");
}

std::string_view name_of(Component component) noexcept {
  return enumerator_name<Component::kFrontend>(component, "toolstack", "device_model", "backend",
                                               "hotplug_script", "guest", "frontend");
}

std::string_view name_of(Phase phase) noexcept {
  return enumerator_name<Phase::kStopped>(
      phase, "creation", "device_model", "backend", "hotplug_script", "guest_boot", "frontend",
      "connected", "reconfigure", "reconnect", "unplug", "removed", "running", "shutdown",
      "suspend", "suspended", "migration", "crashed", "stopped");
}

std::string_view name_of(Cause cause) noexcept {
  return enumerator_name<Cause::kRingDisabled>(
      cause, "waiting", "history_incomplete", "orphaned_nodes", "toolstack_aborted",
      "toolstack_exited", "migration_failed", "device_model_failed", "console_missing",
      "backend_domain_lost", "quota_exceeded", "permission_denied", "backend_missing",
      "backend_error", "backend_timeout", "hotplug_error", "hotplug_silent", "hotplug_timeout",
      "image_missing", "guest_silent", "guest_crashed", "crash_loop", "guest_shutdown",
      "frontend_error", "frontend_stuck", "frontend_timeout", "disconnected", "unplug_refused",
      "unplug_timeout", "nodes_removed", "disk_shared", "duplicate_mac", "duplicate_uuid",
      "shutdown_ignored", "shutdown_stalled", "ring_disabled");
}

}  // namespace vxs::diagnosis
