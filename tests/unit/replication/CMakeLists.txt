vxs_test(replication_test
  SOURCES
    discovery_test.cc
    disk_identity_test.cc
    disk_lock_test.cc
    copies_test.cc
    ha_service_test.cc
    history_age_test.cc
    host_locks_test.cc
    upload_planner_test.cc
    leader_test.cc
    members_test.cc
    pending_writes_test.cc
    pool_checks_test.cc
    proxy_session_test.cc
    vm_list_test.cc
  LINK vxs_replication vxs_test_env vxs_test_support
  LABELS sanitize)
