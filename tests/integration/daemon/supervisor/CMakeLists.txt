vxs_test(supervisor_integration_test
  SOURCES
    manager_test.cc
    real_daemon_test.cc
    supervisor_limits_test.cc
    supervisor_test.cc
    systemd_unit_test.cc
  LINK vxs_supervisor vxs_test_supervisor
  RUNS fake_daemon fakexen test_supervisor vxenstored
  LABELS sanitize_long)

# Kills, stops and adopts real daemons and supervisors on a simulated Linux 4.19, the kernel of
# XCP-ng 8.3.
string(JOIN : filter
  Supervisor.KeepsConnections*
  Supervisor.ForwardsSignals
  Supervisor.KillsDaemon*
  ReexecUnderSystemd.H7_StoreTracks*
  GuestsUnderSystemd.ServiceRestart*
  RealDaemonUnderSystemd.Clients*)
vxs_add_test(supervisor_old_kernel
  COMMAND old_kernel $<TARGET_FILE:supervisor_integration_test> --gtest_filter=${filter}
  RUNS supervisor_integration_test
  LABELS sanitize_long)
