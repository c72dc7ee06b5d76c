// The daemon's timed work. An idle daemon wakes up once every ten seconds; the other tasks are
// pending only while they have something to do.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>

#include "daemon/app/service.hh"
#include "daemon/checkpoint/checkpoint_scheduler.hh"
#include "daemon/diagnostics/incident_file.hh"
#include "daemon/history/history_feed.hh"
#include "daemon/loop/scheduler.hh"
#include "daemon/supervisor/client/client.hh"

namespace vxs::daemon {

/// Main thread only.
class Housekeeper {
 public:
  /// The referenced objects must outlive the housekeeper.
  struct Dependencies {
    Scheduler& scheduler;
    Service& service;
    HistoryFeed& history;
    CheckpointScheduler& checkpoints;
    IncidentFile& incidents;
    supervisor::Client& supervisor;
    /// Checks the daemon's files. Returns true if a repair is pending.
    std::function<bool()> check_files;
    /// Called after work that may have started a checkpoint or passed a deadline.
    std::function<void()> on_tick;
  };
  /// Schedules the first run of each task.
  explicit Housekeeper(Dependencies deps);

  /// Schedules the work that the last loop iteration has made necessary. `wants_tick` requests a
  /// call to Dependencies::on_tick soon.
  void after_iteration(bool wants_tick);
  /// Checks the files and the domains' handles within about two seconds.
  void schedule_host_check();

 private:
  void tick();
  void rebase();
  void check_host();
  void run_periodic_work();

  const Dependencies deps_;
  Scheduler::Task end_throttling_{deps_.scheduler, [this] { deps_.service.server().wake(); }};
  Scheduler::Task rebase_{deps_.scheduler, [this] { rebase(); }};
  Scheduler::Task tick_{deps_.scheduler, [this] { tick(); }};
  Scheduler::Task host_check_{deps_.scheduler, [this] { check_host(); }};
  Scheduler::Task periodic_{deps_.scheduler, [this] { run_periodic_work(); }};
  /// The time covered by run_periodic_work() since it last called publish_periodically().
  std::chrono::microseconds since_publication_{0};
  std::uint64_t checked_requests_ = 0;  ///< socket requests at the last check_host()
};

}  // namespace vxs::daemon
