vxs_add_test(packages_lifecycle
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lifecycle ${PROJECT_BINARY_DIR}
  RUNS fakexen vxenstored vxs
  PROPERTIES COST 50)

vxs_add_test(packages_source COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/source ${PROJECT_BINARY_DIR})

if(TARGET static_programs)
  vxs_add_test(packages_static
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/static ${PROJECT_BINARY_DIR}
    RUNS old_kernel static_programs)
endif()
