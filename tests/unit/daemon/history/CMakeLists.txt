vxs_test(history_thread_test
  SOURCES history_crash_counter_test.cc
  LINK vxs_history_thread vxs_test_support
  LABELS sanitize)
