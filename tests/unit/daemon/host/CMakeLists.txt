vxs_test(host_test
  SOURCES
    drop_in_test.cc
    file_test.cc
    locations_test.cc
    manual_test.cc
    options_test.cc
    peer_process_test.cc
    rate_limiter_test.cc
    salvage_test.cc
    trace_test.cc
  LINK vxs_runtime vxs_test_support
  LABELS sanitize threads)
