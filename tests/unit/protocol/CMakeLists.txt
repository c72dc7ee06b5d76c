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
  LINK vxs_base vxs_protocol rapidcheck rapidcheck_gtest
  LABELS sanitize)
