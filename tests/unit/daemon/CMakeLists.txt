add_subdirectory(client)
add_subdirectory(history)
add_subdirectory(server)
add_subdirectory(session)
add_subdirectory(supervisor)
add_subdirectory(transport)
add_subdirectory(update)
add_subdirectory(xen)

# The smaller directories share a program, as they share a library in the product.
vxs_test(runtime_test
  SOURCES
    config/drop_in_test.cc
    config/file_test.cc
    config/locations_test.cc
    config/manual_test.cc
    config/options_test.cc
    config/pool_settings_test.cc
    config/salvage_test.cc
    logging/rate_limiter_test.cc
    logging/trace_test.cc
    process/peer_process_test.cc
  LINK vxs_runtime vxs_test_support
  LABELS sanitize threads)

vxs_test(daemon_test
  SOURCES
    diagnostics/incident_file_test.cc
    diagnostics/poison_reports_test.cc
    loop/scheduler_test.cc
    recovery/history_continuity_test.cc
    recovery/markers_test.cc
    reload/reconfigure_test.cc
    server/guest_test.cc
  LINK vxs_daemon vxs_test_support
  LABELS sanitize)

# Replaces operator new to inject allocation failures.
vxs_test(checkpointer_test
  SOURCES checkpoint/checkpointer_test.cc
  LINK vxs_daemon vxs_test_journal
  LABELS sanitize threads)
vxs_replaces_operator_new(checkpointer_test)
