// Derives the daemon's confinement policy from its configuration, and applies it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "daemon/host/config/config.hh"
#include "daemon/host/confinement/confinement.hh"
#include "daemon/host/process/instance.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/descriptor.hh"

namespace vxs::daemon {

/// Directories that the supervisor keeps open. They are usually on the state directory's file
/// system, so a restarted daemon must be able to confine itself without accessing them.
class KeptDirectories {
 public:
  /// Takes the previous daemon's directories out of `inherited`. `supervisor` may be nullptr.
  KeptDirectories(supervisor::Client* supervisor, supervisor::InheritedState& inherited);

  /// Returns the directory, or -1 if it does not exist. After a crash, returns only a directory
  /// that the previous daemon had opened.
  [[nodiscard]] int open(const std::string& path, bool create);
  /// Releases the directories that were not passed to open() or, if `all`, every directory.
  void release(bool all);

 private:
  supervisor::Client* supervisor_;
  bool is_after_crash_;
  std::map<std::string, Descriptor> used_, unused_;  ///< by the supervisor's name for them
};

/// Confines this process unless `config` disables confinement, and logs the result. Apart from its
/// own binary, the process can afterwards execute only `programs`. `xen` is true if it will serve
/// guests.
///
/// REQUIRES: the run, state and journal directories have been created, and no other thread exists.
[[nodiscard]] confinement::Status confine_self(const config::Config& config,
                                               const process::Instance& instance,
                                               KeptDirectories& directories, bool xen,
                                               std::vector<std::string> programs);

}  // namespace vxs::daemon
