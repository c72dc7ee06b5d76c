// The socket, pid file and directory locks of a daemon, which it shares with its supervisor.
//
// The state directory's file system may hang. After a restart, it is therefore accessed only once
// the history process has found that the directory was replaced. A Xen host also starts
// without it, because its store does not outlive a boot.
#pragma once

#include <optional>
#include <string>

#include "daemon/config/config.hh"
#include "daemon/files/listener.hh"
#include "daemon/process/file_system_probe.hh"
#include "daemon/process/instance.hh"
#include "daemon/supervisor/client/client.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Main thread only.
class InstanceFiles {
 public:
  /// The arguments must outlive this object.
  InstanceFiles(const config::Config& config, supervisor::Client& supervisor)
      : config_(config), supervisor_(supervisor), listener_(config, supervisor) {}

  /// Takes the files out of `inherited`, or creates them, which needs privileges. Call this before
  /// any other method. Error::code is EALREADY if an equivalent daemon is serving the socket.
  [[nodiscard]] Result<void> acquire(supervisor::InheritedState& inherited, bool is_xen_host);
  [[nodiscard]] const process::Instance& instance() const noexcept { return *instance_; }
  [[nodiscard]] Listener& listener() noexcept { return listener_; }
  /// Returns the daemon's own directory inside the locked state directory. The path is valid only
  /// in this process, and does not depend on the permissions of the state directory's parents.
  [[nodiscard]] std::string shutdown_directory() const;

  /// Passes the locks to the supervisor, so that no other process can take them during a restart.
  /// acquire() does this, except in a live update, which could still be rolled back.
  void share_locks();
  /// Writes the pid to which signals must be sent: the supervisor's, unless that has exited.
  [[nodiscard]] Result<void> publish_pid();
  /// Recreates the socket and the pid file if they were removed. Returns the old socket if
  /// listener().fd() has changed.
  [[nodiscard]] Descriptor repair();

  /// Fails if the state directory was removed or replaced. If the new directory is usable, sets
  /// has_new_state_directory(); only another daemon process can switch to it.
  [[nodiscard]] Result<void> check_state_directory();
  [[nodiscard]] bool has_new_state_directory() const noexcept { return has_new_state_directory_; }
  /// Returns true if acquire() left out the state directory, because it did not respond.
  [[nodiscard]] bool is_state_directory_hung() const noexcept { return probe_.has_value(); }
  /// Returns true if that directory now responds, so that another daemon process can use it.
  [[nodiscard]] bool has_state_directory_recovered() {
    return probe_ && probe_->finishes_within({});
  }

  /// Cleans up after a failed start.
  void abort_start() noexcept;
  /// Removes the pid file and releases the locks, at the end of a clean shutdown.
  void release();

 private:
  /// Returns true if the pid file was missing and has been created.
  bool recreate_pid_file();

  const config::Config& config_;
  supervisor::Client& supervisor_;
  Listener listener_;
  std::optional<process::Instance> instance_;
  std::optional<process::FileSystemProbe> probe_;
  bool has_new_state_directory_ = false;
};

}  // namespace vxs::daemon
