# Contains only configuration, daemonisation and logging, for tests that need a separate process.
vxs_test_program(tiny_daemon
  SOURCES tiny_daemon.cc
  LINK vxs_supervisor)

vxs_test(process_integration_test
  SOURCES
    daemon_mode_test.cc
    heap_test.cc
    instance_test.cc
    journal_directory_test.cc
    log_test.cc
    process_exit_test.cc
    process_test.cc
  LINK vxs_runtime vxs_test_support
  RUNS tiny_daemon
  LABELS sanitize_long threads)

vxs_add_test(process_old_kernel
  COMMAND old_kernel $<TARGET_FILE:process_integration_test> --gtest_filter=ProcessExit.*
  RUNS process_integration_test
  LABELS sanitize_long)
