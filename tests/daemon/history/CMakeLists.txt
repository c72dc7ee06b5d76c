# Tests the thread that converts the journal to Git history, using a standalone journal.
vxs_test(daemon_history_test
  SOURCES history_crash_counter_test.cc history_thread_test.cc
  LINK vxs_history_thread vxs_journal_writer vxs_history_test_support vxs_test_support TIMEOUT 120)

vxs_test(daemon_history_boots_test
  SOURCES boots_test.cc commit_graph_test.cc
  LINK vxs_history_thread vxs_history_test_support
  LABELS history)

vxs_test(daemon_history_domain_events_test
  SOURCES layout_version_test.cc domain_events_test.cc attribution_test.cc
  LINK vxs_history_test_support vxs_test_support
  LABELS history)
add_dependencies(daemon_history_domain_events_test vxenstored fakexen)

vxs_test(daemon_history_cost_test
  SOURCES disk_cost_test.cc stop_test.cc
  LINK vxs_test_support
  LABELS history
  TIMEOUT 300)
add_dependencies(daemon_history_cost_test vxenstored slow_disk)

# VXS_THRESHOLDS=1 enforces the latency threshold. Otherwise, a change only has to appear eventually.
vxs_test(daemon_history_visible_test
  SOURCES publish_latency_test.cc
  LINK vxs_history_reader vxs_test_support
  LABELS history)
add_dependencies(daemon_history_visible_test vxenstored)
