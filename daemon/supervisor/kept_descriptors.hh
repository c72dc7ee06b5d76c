// The descriptors that the supervisor keeps open across daemon restarts.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/supervisor/protocol/message.hh"
#include "daemon/supervisor/service_manager.hh"
#include "store/base/descriptor.hh"

namespace vxs::supervisor {

/// Passes the kept descriptors across a supervisor re-exec. The value contains "NUMBER=NAME:" for
/// each descriptor.
inline constexpr const char* kKeptVariable = "VXENSTORED_SUPERVISOR_FDS";

/// Owns descriptors by name. Each one is also stored with the service manager, so that it survives
/// a supervisor crash. Not thread-safe.
class KeptDescriptors {
 public:
  /// `manager` must outlive this object.
  explicit KeptDescriptors(ServiceManager& manager) noexcept : manager_(manager) {}

  /// Takes ownership of the descriptors that the service manager stored for an earlier supervisor.
  void adopt_stored(std::vector<KeptDescriptor> passed);
  /// Adds a descriptor, replacing any existing one with the same name.
  void keep(const std::string& name, Descriptor fd);
  /// Adds a client that has just been accepted. The service manager receives it after kStoreDelay.
  void keep_new_client(const std::string& name, Descriptor fd);
  /// Closes a descriptor. Returns false if the name is unknown.
  bool release(const std::string& name);

  // --- Supervisor re-exec ----------------------------------------------------
  /// Clears close-on-exec on all descriptors, so that they survive even if the daemon crashes
  /// during the re-exec. Returns the environment entry for kKeptVariable.
  [[nodiscard]] std::string prepare_exec() const;
  /// Undoes prepare_exec() after a failed exec.
  void cancel_exec() const;
  /// Takes ownership of the descriptors listed in kKeptVariable and removes the variable from the
  /// environment.
  void restore_after_exec();
  /// Releases the restored descriptors that the daemon has not resent with KEEP. The daemon closed
  /// these during the re-exec.
  void release_unclaimed();
  /// Retains all restored descriptors for the next daemon. Used when the daemon exits before it has
  /// resent all of its descriptors.
  void claim_all() noexcept { unclaimed_.clear(); }

  /// Returns -1 if the name is unknown.
  [[nodiscard]] int find(const std::string& name) const;
  /// Returns the listening sockets on which the supervisor accepts clients.
  [[nodiscard]] const std::vector<int>& listeners() const noexcept { return listeners_; }
  /// The path of the daemon's listening socket, or an empty string if none is kept.
  [[nodiscard]] std::string socket_path() const;
  [[nodiscard]] const std::map<std::string, Descriptor>& all() const noexcept { return kept_; }

 private:
  void find_listeners();

  ServiceManager& manager_;
  std::map<std::string, Descriptor> kept_;
  std::set<std::string> unclaimed_;
  std::vector<int> listeners_;
};

}  // namespace vxs::supervisor
