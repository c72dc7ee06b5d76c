vxs_test(protocol_test
  SOURCES
    arguments_test.cc
    control_arguments_test.cc
    credentials_test.cc
    error_test.cc
    escape_test.cc
    golden_frames_test.cc
    path_components_test.cc
    path_glob_test.cc
    path_test.cc
    permissions_test.cc
    properties_test.cc
    ring_page_test.cc
    wire_test.cc
  LINK vxs_protocol rapidcheck rapidcheck_gtest
  TIMEOUT 120)

vxs_test(state_stream_test
  SOURCES
    migration/dump_reader_test.cc
    migration/golden_stream_test.cc
    migration/hostile_stream_test.cc
    migration/samples.cc
    migration/stream_properties_test.cc
    migration/watch_layout_test.cc
  LINK vxs_migration_stream rapidcheck rapidcheck_gtest
  TIMEOUT 120)
