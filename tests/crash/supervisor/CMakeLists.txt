vxs_test(supervisor_crash_test
  SOURCES kill_test.cc
  LINK vxs_test_supervisor
  RUNS fake_daemon test_supervisor)
