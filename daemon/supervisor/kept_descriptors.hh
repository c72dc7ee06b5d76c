// All descriptors that must outlive the daemon.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "daemon/supervisor/message.hh"
#include "daemon/supervisor/service_manager.hh"

namespace vxs::supervisor {

/// From a supervisor to the program that it becomes: "NUMBER=NAME:" for each descriptor.
inline constexpr const char* kKeptVariable = "VXENSTORED_SUPERVISOR_KEPT";

/// By name. The service manager gets each of them as well, for the next supervisor. One thread.
class KeptDescriptors {
 public:
  /// `manager` outlives this object.
  explicit KeptDescriptors(ServiceManager& manager) noexcept : manager_(manager) {}

  /// Takes the descriptors that the service manager kept for an earlier supervisor.
  void take_passed(std::vector<KeptDescriptor> passed);
  /// Replaces the one of this name.
  void keep(const std::string& name, process::Descriptor fd);
  /// False: there is none of this name.
  bool release(const std::string& name);

  // --- this process becomes another program ----------------------------------
  /// Leaves all descriptors open over an exec, so that the daemon may die meanwhile. Returns
  /// kKeptVariable with its value, for the environment.
  [[nodiscard]] std::string pass_on() const;
  /// Undoes pass_on(), because the exec failed.
  void take_back() const;
  /// In the new program: takes what was passed on, and kKeptVariable out of the environment.
  /// False: no program before this one passed anything on.
  bool take_over();
  /// Releases what was taken over and not given to keep() since: the daemon closed it meanwhile.
  void release_unclaimed();
  /// The daemon died before it named all that it had, so that the next one gets everything.
  void claim_all() noexcept { unclaimed_.clear(); }

  /// -1: there is none.
  [[nodiscard]] int find(const std::string& name) const;
  /// The sockets that clients connect to.
  [[nodiscard]] std::vector<int> listeners() const;
  /// The path of the daemon's listening socket, or an empty string if none is kept.
  [[nodiscard]] std::string socket_path() const;
  [[nodiscard]] const std::map<std::string, process::Descriptor>& all() const noexcept {
    return kept_;
  }

 private:
  ServiceManager& manager_;
  std::map<std::string, process::Descriptor> kept_;
  std::set<std::string> unclaimed_;
};

}  // namespace vxs::supervisor
