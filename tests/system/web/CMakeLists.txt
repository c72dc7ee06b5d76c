# The web UI in a real browser.
vxs_test_program(web_make_history SOURCES make_history.cc LINK vxs_test_history)

foreach(part clicks keys races recordings lists agreement security performance)
  vxs_add_test(web_ui_${part}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${part}
    RUNS scenario_test vxenstored vxs web_make_history simulated_host
    PROPERTIES COST 50 PROCESSORS 2 TIMEOUT 1800)
endforeach()

vxs_add_test(web_ui_demo COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run demo PROPERTIES TIMEOUT 1800)

if(TARGET vxenstored-replicate)
  vxs_add_test(web_ui_pool
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run pool
    RUNS simulated_host vxenstored-replicate vxs
    PROPERTIES COST 50 PROCESSORS 2 TIMEOUT 1800)
endif()
