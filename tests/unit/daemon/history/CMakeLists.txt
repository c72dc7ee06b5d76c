vxs_test(history_process_test
  SOURCES history_process_test.cc
  LINK vxs_daemon
  LABELS sanitize)
