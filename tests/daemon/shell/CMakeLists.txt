# Configuration, daemonisation and logging. tiny_daemon contains only these parts, for tests that
# need a separate process.
vxs_executable(tiny_daemon
  SOURCES tiny_daemon.cc
  LINK vxs_config vxs_process vxs_logging vxs_supervisor)

vxs_test(daemon_config_test
  SOURCES options_test.cc locations_test.cc file_test.cc manual_test.cc
  LINK vxs_config vxs_test_support)

vxs_test(daemon_process_test
  SOURCES daemon_mode_test.cc heap_test.cc instance_test.cc process_exit_test.cc process_test.cc
  LINK vxs_process vxs_test_support)
add_dependencies(daemon_process_test tiny_daemon old_kernel)
add_test(NAME daemon_process_old_kernel
  COMMAND old_kernel $<TARGET_FILE:daemon_process_test> --gtest_filter=ProcessExit.*)

vxs_test(daemon_logging_test
  SOURCES log_test.cc rate_limiter_test.cc trace_test.cc
  LINK vxs_logging vxs_test_support)
add_dependencies(daemon_logging_test tiny_daemon)
