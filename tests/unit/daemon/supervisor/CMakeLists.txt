vxs_test(supervisor_test
  SOURCES
    broker_test.cc
    channel_test.cc
    handover_test.cc
    next_step_test.cc
    protocol_version_test.cc
    time_slice_test.cc
  LINK vxs_supervisor vxs_test_support
  LABELS sanitize)
