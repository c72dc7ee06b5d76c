// The privileged part of the daemon's start-up. It parses nothing that a guest controls.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/confinement/confinement.hh"
#include "daemon/files/instance_files.hh"
#include "daemon/files/journal_files.hh"
#include "daemon/history/history_program.hh"
#include "daemon/reload/config_loader.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/lease.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Everything that the daemon must open before it drops its privileges. Main thread only.
struct Resources {
  /// `client` must outlive this object.
  Resources(config::Config initial_config, supervisor::Client& client,
            supervisor::InheritedState& inherited);

  /// Takes the resources out of `inherited`, or opens them. Fails as InstanceFiles::acquire() and
  /// choose_domids() do.
  [[nodiscard]] Result<void> acquire(supervisor::InheritedState& inherited,
                                     const ConfigLoader& loader);
  /// Changes the user and confines the process, unless `config` disables that. No other thread may
  /// exist yet, so the log must be held (logging::hold()).
  void drop_privileges();
  /// Makes the supervisor close its copies, at the end of a clean shutdown.
  void release();

  /// Returns true if xenfs was mounted after the start, so that only a new daemon process can open
  /// the local ring.
  [[nodiscard]] bool has_new_ring_file() const;
  /// Returns true if the report directory was removed or replaced, with the same consequence.
  [[nodiscard]] bool has_lost_report_directory() const;

  config::Config config;  ///< The active configuration, which a reload changes.
  supervisor::Client& supervisor;
  history::HistoryProgram history_program;
  InstanceFiles files;
  std::optional<JournalFiles> journal_files;
  std::unique_ptr<Hypervisor> hypervisor;  ///< null without Xen
  std::unique_ptr<Lease> lease;            ///< null except in an HA store
  Descriptor sharing_socket;               ///< see daemon/client/history_sharing.hh
  confinement::User user = confinement::User::current();
  confinement::Status confinement;

 private:
  void confine(const std::vector<std::string>& directories);

  /// False after a restart, which must not wait for the state directory's file system.
  bool may_access_state_ = true;
  bool lacked_ring_file_ = false;
  Descriptor report_directory_;
};

}  // namespace vxs::daemon
