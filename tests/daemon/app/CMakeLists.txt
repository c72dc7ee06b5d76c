vxs_test(daemon_checkpointer_test
  SOURCES checkpointer_test.cc
  LINK vxs_app vxs_journal_test_support)

vxs_test(daemon_history_continuity_test
  SOURCES history_continuity_test.cc live_updater_test.cc
  LINK vxs_app vxs_test_support)
add_dependencies(daemon_history_continuity_test vxenstored)

vxs_test(daemon_split_store_test
  SOURCES split_store_test.cc
  LINK vxs_test_support GTest::gmock TIMEOUT 120)
add_dependencies(daemon_split_store_test fakexen vxenstored)

vxs_test(daemon_poison_bundles_test
  SOURCES poison_reports_test.cc
  LINK vxs_app vxs_test_support)

vxs_test(daemon_incident_file_test
  SOURCES incident_file_test.cc
  LINK vxs_app vxs_test_support)

vxs_test(daemon_reconfigure_test
  SOURCES reconfigure_test.cc
  LINK vxs_app vxs_test_support)

vxs_test(daemon_hangup_test
  SOURCES hangup_test.cc
  LINK vxs_test_support TIMEOUT 120)
add_dependencies(daemon_hangup_test fakexen vxenstored vxenstored-supervise)

vxs_test(daemon_second_start_test
  SOURCES second_start_test.cc
  LINK vxs_test_support GTest::gmock TIMEOUT 240)
add_dependencies(daemon_second_start_test fakexen vxenstored vxenstored-supervise)

# Uses a mount namespace, and therefore requires root.
vxs_test(daemon_host_test
  SOURCES no_state_test.cc xen_host_test.cc
  LINK vxs_test_support GTest::gmock TIMEOUT 240)
add_dependencies(daemon_host_test fakexen vxenstored)

vxs_test(daemon_listener_test
  SOURCES listener_test.cc
  LINK vxs_app vxs_test_support GTest::gmock TIMEOUT 300 PARTS 2)
add_dependencies(daemon_listener_test fakexen vxenstored vxenstored-supervise)

vxs_test(daemon_lost_directory_test
  SOURCES lost_directory_test.cc
  LINK vxs_process vxs_test_support GTest::gmock TIMEOUT 300)
add_dependencies(daemon_lost_directory_test vxenstored vxenstored-supervise)

vxs_test(daemon_version_test
  SOURCES version_test.cc
  LINK vxs_base vxs_test_support)
add_dependencies(daemon_version_test vxenstored vxenstored-supervise)
