vxs_test(history_process_test
  SOURCES history_process_test.cc
  LINK vxs_history_process
  LABELS sanitize)
