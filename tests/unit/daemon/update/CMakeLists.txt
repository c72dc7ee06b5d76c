vxs_test(update_test
  SOURCES
    handover_to_stock_test.cc
    oxenstored_start_test.cc
    slot_stream_test.cc
    update_marker_test.cc
  LINK vxs_daemon vxs_test_support
  LABELS sanitize)
