# The supervisor and the daemon's side of its protocol, with real processes.
vxs_executable(fake_daemon SOURCES fake_daemon.cc LINK vxs_supervisor_client)

vxs_test(supervisor_parts_test
  SOURCES channel_test.cc handover_test.cc options_test.cc protocol_version_test.cc systemd_unit_test.cc
  LINK vxs_supervisor vxs_supervisor_client vxs_test_support)

vxs_test(supervisor_test
  SOURCES manager_test.cc real_daemon_test.cc respawner_test.cc supervised.cc supervisor_limits_test.cc
          supervisor_test.cc
          ${CMAKE_SOURCE_DIR}/tests/crash/preserved/crash_points.cc
          ${CMAKE_SOURCE_DIR}/tests/crash/preserved/crash_point_tracer.cc
  LINK vxs_supervisor_channel vxs_test_support)
add_dependencies(supervisor_test fake_daemon fakexen vxenstored vxenstored-supervise)

# Tests killing, stopping and adopting real daemons and supervisors on a simulated Linux 4.19, the
# kernel of XCP-ng 8.3.
add_test(NAME supervisor_old_kernel COMMAND old_kernel $<TARGET_FILE:supervisor_test>
  --gtest_filter=Supervisor.KeepsConnections*:Supervisor.ForwardsSignals:Supervisor.KillsDaemon*:SupervisorCrash.DaemonRespawns*:GuestsUnderSystemd.ServiceRestart*:RealDaemonUnderSystemd.Clients*)
set_tests_properties(supervisor_old_kernel PROPERTIES TIMEOUT 600
  ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR};VXS_SOURCE_DIR=${CMAKE_SOURCE_DIR}")
add_dependencies(supervisor_test old_kernel)

vxs_test(supervisor_kill_test
  SOURCES kill_test.cc supervised.cc ${CMAKE_SOURCE_DIR}/tests/crash/preserved/crash_points.cc
  LINK vxs_supervisor_channel vxs_test_support
  TIMEOUT 600)
add_dependencies(supervisor_kill_test fake_daemon vxenstored-supervise)
