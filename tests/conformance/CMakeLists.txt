# Protocol conformance tests, organised by chapter of the conformance list.
vxs_library(vxs_conformance
  SOURCES client.cc fixture.cc run_client.cc
  LINK vxs_test_support GTest::gmock)

add_executable(libxenstore_client libxenstore_client.c)
target_compile_options(libxenstore_client PRIVATE -Wall -Wextra)
target_link_libraries(libxenstore_client PRIVATE xenstore)

vxs_test(conformance_test
  SOURCES
    control_test.cc dispatch_test.cc domain_test.cc path_test.cc permissions_test.cc process_test.cc
    store_test.cc trace_test.cc transaction_test.cc transport_test.cc watch_event_test.cc watch_test.cc
  LINK vxs_conformance
  TIMEOUT 120)
add_dependencies(conformance_test fakexen)

# Uses a mount namespace to get a private /dev/log, and therefore requires root.
vxs_test(conformance_syslog_test
  SOURCES syslog_test.cc
  LINK vxs_conformance
  TIMEOUT 120)

vxs_test(conformance_clients_test
  SOURCES clients_test.cc
  LINK vxs_conformance
  TIMEOUT 120)
add_dependencies(conformance_clients_test libxenstore_client)

# Requires tshark.
vxs_test(conformance_wireshark_test
  SOURCES wireshark_test.cc
  LINK vxs_conformance
  TIMEOUT 120)
add_dependencies(conformance_wireshark_test fakexen)

vxs_test(conformance_launcher_test
  SOURCES launcher_test.cc
  LINK vxs_conformance
  TIMEOUT 240)
add_dependencies(conformance_launcher_test fakexen)

vxs_test(conformance_limits_test
  SOURCES large_test.cc limits_test.cc
  LINK vxs_conformance
  TIMEOUT 240)

# Run under a supervisor, as on a real host. The limit tests run without one; the only difference is
# which process accepts clients and holds their sessions.
set_property(TEST conformance_test APPEND PROPERTY ENVIRONMENT "VXS_SUPERVISED=1")
if(TARGET vxenstored-supervise)
  add_dependencies(conformance_test vxenstored-supervise)
endif()

if(TARGET vxs_app)
  vxs_test(conformance_guest_test SOURCES guest_test.cc LINK vxs_app)
endif()

# Checks that every conformance item has a test or a reason for not having one, and that
# docs/internals/conformance.md is up to date.
add_test(NAME conformance_doc COMMAND ${CMAKE_SOURCE_DIR}/tools/conformance-doc --check)

foreach(test conformance_test conformance_syslog_test conformance_clients_test
        conformance_launcher_test conformance_limits_test conformance_wireshark_test)
  if(TARGET vxenstored)
    add_dependencies(${test} vxenstored)
  endif()
endforeach()
