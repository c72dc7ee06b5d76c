# What clients see on the wire, chapter by chapter of the conformance list.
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

# Has mounts of its own, so that /dev/log is its own; needs root.
vxs_test(conformance_syslog_test
  SOURCES syslog_test.cc
  LINK vxs_conformance
  TIMEOUT 120)

vxs_test(conformance_clients_test
  SOURCES clients_test.cc
  LINK vxs_conformance
  TIMEOUT 120)
add_dependencies(conformance_clients_test libxenstore_client)

# Needs tshark.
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

# Below a supervisor, which is what a host runs. The limits are tried without one: who accepts
# clients and who keeps their sessions is all that differs.
set_property(TEST conformance_test APPEND PROPERTY ENVIRONMENT "VXS_SUPERVISED=1")
if(TARGET vxenstored-supervise)
  add_dependencies(conformance_test vxenstored-supervise)
endif()

if(TARGET vxs_app)
  vxs_test(conformance_guest_test SOURCES guest_test.cc LINK vxs_app)
endif()

# Each item of the list has a test or a reason, and docs/internals/conformance.md says so.
add_test(NAME conformance_doc COMMAND ${CMAKE_SOURCE_DIR}/tools/conformance-doc --check)

foreach(test conformance_test conformance_syslog_test conformance_clients_test
        conformance_launcher_test conformance_limits_test conformance_wireshark_test)
  if(TARGET vxenstored)
    add_dependencies(${test} vxenstored)
  endif()
endforeach()
