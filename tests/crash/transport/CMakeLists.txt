vxs_test(transport_crash_test
  SOURCES single_step_test.cc
  LINK vxs_journal vxs_transport vxs_test_session vxs_test_support)
