add_executable(libxenstore_client libxenstore_client.c)
target_compile_options(libxenstore_client PRIVATE -Wall -Wextra)
target_link_libraries(libxenstore_client PRIVATE xenstore)
set_target_properties(libxenstore_client PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${VXS_TEST_BIN})

# Protocol conformance tests, organised by chapter of the conformance list. syslog_test.cc requires
# root, and wireshark_test.cc requires tshark.
vxs_test(conformance_test
  SOURCES
    client.cc
    clients_test.cc
    control_test.cc
    dispatch_test.cc
    domain_test.cc
    fixture.cc
    large_test.cc
    launcher_test.cc
    limits_test.cc
    path_test.cc
    permissions_test.cc
    process_test.cc
    run_client.cc
    store_test.cc
    syslog_test.cc
    trace_test.cc
    transaction_test.cc
    transport_test.cc
    watch_event_test.cc
    watch_test.cc
    wireshark_test.cc
  LINK vxs_test_support
  RUNS fakexen libxenstore_client vxenstored
  LABELS sanitize threads
  TSAN_ONLY DescriptorLimit.* Limits.* */ResourceExhaustion.*
  SANITIZERS_SKIP Large*)
