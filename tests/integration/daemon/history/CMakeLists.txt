vxs_test(history_process_integration_test
  SOURCES
    attribution_test.cc
    boots_test.cc
    disk_cost_test.cc
    domain_events_test.cc
    history_process_test.cc
    isolation_test.cc
    layout_version_test.cc
    publish_latency_test.cc
    stop_test.cc
  LINK vxs_daemon vxs_journal vxs_supervisor vxs_test_history
  RUNS fakexen slow_disk vxenstored
  LABELS sanitize threads
  SANITIZERS_SKIP DiskCost.* Rotation.* Stop.*)

# The archive, clones and standby hosts follow a history that expires.
vxs_add_test(history_followers
  PYTHON followers_test.py
  RUNS simulated_host)

vxs_add_test(history_publications
  PYTHON publications_test.py
  RUNS simulated_host)

vxs_add_test(history_retention
  PYTHON retention_test.py
  RUNS simulated_host)

vxs_add_test(history_ending
  PYTHON ending_test.py
  RUNS simulated_host)

vxs_add_test(history_archive_location
  PYTHON archive_location_test.py
  RUNS simulated_host)
