# The web UI. The server's rules are unit-tested; everything else is tested in a real browser.
vxs_test(web_server_test
  SOURCES server_test.cc
  LINK vxs_tool vxs_test_support)

if(TARGET vxenstored AND VXS_SANITIZE STREQUAL "")
  vxs_executable(web_make_history SOURCES make_history.cc LINK vxs_history_test_support)
  foreach(part clicks keys security performance)
    add_test(NAME web_ui_${part} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${part})
    set_tests_properties(web_ui_${part} PROPERTIES
      COST 50 PROCESSORS 2 TIMEOUT 1800 SKIP_RETURN_CODE 77 ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR}")
  endforeach()
endif()
