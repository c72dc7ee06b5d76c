# Hot swap between the distribution's Xenstore daemons and this build.
vxs_library(vxs_stock_host SOURCES stock_host.cc LINK vxs_test_support)

vxs_test(swap_test
  SOURCES crash_points_test.cc guests_test.cc crash_point_on_exec.cc synthetic_stream.cc
    synthetic_stream_test.cc swap_fixture.cc take_over_test.cc round_trip_test.cc
    version_2_test.cc
    ${CMAKE_SOURCE_DIR}/tests/crash/preserved/crash_points.cc
    ${CMAKE_SOURCE_DIR}/tests/crash/preserved/crash_point_tracer.cc
  LINK vxs_stock_host vxs_config vxs_migration TIMEOUT 300)
vxs_test(from_oxenstored_test
  SOURCES from_oxenstored_test.cc swap_fixture.cc
  LINK vxs_stock_host vxs_process TIMEOUT 300)
add_dependencies(from_oxenstored_test vxenstored fakexen)
vxs_executable(fake_xenstored_4_22 SOURCES fake_xenstored_4_22.cc)
add_dependencies(swap_test vxenstored vxs fakexen fake_xenstored_4_22)
vxs_test(swap_unit_test
  SOURCES handover_to_stock_test.cc oxenstored_start_test.cc slot_stream_test.cc
  LINK vxs_update TIMEOUT 60)

vxs_executable(swap_soak
  SOURCES soak.cc
  LINK vxs_stock_host vxs_preserved_clients CLI11::CLI11 Threads::Threads)
add_dependencies(swap_soak vxenstored fakexen)
add_test(NAME swap_soak COMMAND swap_soak --swaps 12)
set_tests_properties(swap_soak PROPERTIES TIMEOUT 1500 LABELS crash
  ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR};VXS_SOURCE_DIR=${CMAKE_SOURCE_DIR}")
