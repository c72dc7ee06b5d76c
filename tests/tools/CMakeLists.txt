# Tests vxs and the history reader on a repository that is built strictly according to
# docs/reference/git-format.md.
vxs_library(vxs_tools_test_support
  SOURCES layout_repo.cc run_vxs.cc sample_history.cc
  LINK vxs_history vxs_test_support PkgConfig::libgit2 vxs_hashes)

vxs_test(history_reader_test
  SOURCES blame_test.cc static_libraries_test.cc revision_test.cc tree_view_test.cc
  LINK vxs_history_reader vxs_tools_test_support)

if(TARGET vxs_history_test_support)
  vxs_test(history_reader_writer_test
    SOURCES writer_test.cc
    LINK vxs_history_reader vxs_history_test_support)
  vxs_test(vxs_squashed_test
    SOURCES squashed_test.cc retention_test.cc vm_test.cc
    LINK vxs_history_test_support vxs_tools_test_support nlohmann_json::nlohmann_json util)
  add_dependencies(vxs_squashed_test vxs)
  vxs_test(vxs_query_latency_test
    SOURCES query_latency_test.cc
    LINK vxs_history_test_support vxs_tools_test_support)
  add_dependencies(vxs_query_latency_test vxs)
endif()

vxs_test(vxs_test
  SOURCES command_line_test.cc commands_test.cc daemon_test.cc fixture.cc follow_test.cc untrusted_config_test.cc
    fsck_test.cc live_test.cc log_test.cc manual_test.cc metrics_test.cc secrets_test.cc status_test.cc terminal_test.cc
    baseline_latency_test.cc
  LINK vxs_tool_commands vxs_tools_test_support nlohmann_json::nlohmann_json util PARTS 2)
add_dependencies(vxs_test vxs)
if(TARGET vxenstored)
  add_dependencies(vxs_test vxenstored)
endif()

if(TARGET vxenstored)
  vxs_test(vxs_health_test
    SOURCES alerts_test.cc health_test.cc permission_test.cc
    LINK vxs_tool_commands vxs_tools_test_support nlohmann_json::nlohmann_json util)
  add_dependencies(vxs_health_test fakexen vxenstored vxenstored-supervise vxs)
endif()

# Checks that the files, functions and tests mentioned in the documentation exist.
add_test(NAME documents COMMAND ${CMAKE_SOURCE_DIR}/tools/docs-check)
# Checks that docs/reference/metrics.md lists every metric, problem and alert.
add_test(NAME metrics_doc COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/metrics_doc_test.py)

# Checks which shared libraries the daemon requires. Skipped with sanitizers, which add their own.
if(TARGET vxenstored AND NOT VXS_SANITIZE AND NOT VXS_FUZZ)
  add_test(NAME needed_libraries COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/needed_libraries
    $<TARGET_FILE:vxenstored> $<TARGET_FILE:vxenstored-supervise>)
endif()

if(TARGET vxenstored)
  add_test(NAME promtool_checks COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/promtool_checks
    $<TARGET_FILE:vxs> $<TARGET_FILE:vxenstored> $<TARGET_FILE:vxs_health_test>)
  set_tests_properties(promtool_checks PROPERTIES SKIP_RETURN_CODE 77)
  add_test(NAME json_schema COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/json_schema_test.py)
  set_tests_properties(json_schema PROPERTIES TIMEOUT 600 ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR}")
  # Runs the quickstart demonstration, skipping its install and build steps.
  add_test(NAME quickstart COMMAND ${CMAKE_SOURCE_DIR}/tools/quickstart --exit --built ${CMAKE_BINARY_DIR})
  # Runs the commands in docs/tutorial.md and compares their output with the tutorial's samples.
  add_test(NAME tutorial COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tutorial_test ${CMAKE_BINARY_DIR})
  set_tests_properties(quickstart tutorial PROPERTIES TIMEOUT 600)
endif()

# Exchanges state streams with the distribution's C xenstored, which runs on the fake Xen library.
vxs_test(vxs_stream_test
  SOURCES run_vxs.cc stream_test.cc
  LINK vxs_protocol vxs_test_support nlohmann_json::nlohmann_json util
  TIMEOUT 120)
add_dependencies(vxs_stream_test vxs fakexen)
if(TARGET vxenstored)
  add_dependencies(vxs_stream_test vxenstored)
endif()
