// All descriptors that must outlive the daemon.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "daemon/supervisor/message.hh"
#include "daemon/supervisor/service_manager.hh"

namespace vxs::supervisor {

/// By name. The service manager gets each of them as well, for the next supervisor. One thread.
class KeptDescriptors {
 public:
  /// `manager` outlives this object.
  explicit KeptDescriptors(ServiceManager& manager) noexcept : manager_(manager) {}

  /// What the service manager had of an earlier supervisor.
  void take_passed(std::vector<Kept> passed);
  /// Replaces the one of this name.
  void keep(const std::string& name, process::Descriptor fd);
  /// False: there is none of this name.
  bool release(const std::string& name);
  /// Takes from the service manager what is not kept here: connections that ended while the
  /// supervisor became another program.
  void release_unclaimed();

  /// -1: there is none.
  [[nodiscard]] int find(const std::string& name) const;
  /// Those that clients connect to.
  [[nodiscard]] std::vector<int> listeners() const;
  [[nodiscard]] const std::map<std::string, process::Descriptor>& all() const noexcept {
    return kept_;
  }

 private:
  ServiceManager& manager_;
  std::map<std::string, process::Descriptor> kept_;
};

}  // namespace vxs::supervisor
