vxs_test(app_test
  SOURCES
    guest_test.cc
    history_continuity_test.cc
    incident_file_test.cc
    markers_test.cc
    poison_reports_test.cc
    reconfigure_test.cc
    scheduler_test.cc
  LINK vxs_daemon vxs_test_support
  LABELS sanitize)

# Replaces operator new to inject allocation failures.
vxs_test(checkpointer_test
  SOURCES checkpointer_test.cc
  LINK vxs_daemon vxs_test_journal
  LABELS sanitize threads)
vxs_replaces_operator_new(checkpointer_test)
