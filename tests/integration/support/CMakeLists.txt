# Tests the helpers in tests/support and tests/fakexen.
vxs_test(support_integration_test
  SOURCES
    stock_daemon_test.cc
    stock_rings_test.cc
    vxenstored_process_test.cc
    wire_client_test.cc
  LINK vxs_test_support
  RUNS fakexen simulated_host vxenstored)
