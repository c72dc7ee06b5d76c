add_test(NAME packages_lifecycle COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lifecycle ${CMAKE_BINARY_DIR})
set_tests_properties(packages_lifecycle PROPERTIES COST 50 TIMEOUT 1200)

if(TARGET static_programs)
  add_test(NAME packages_static COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/static ${CMAKE_BINARY_DIR})
  set_tests_properties(packages_static PROPERTIES TIMEOUT 600)
  add_custom_target(packages_static ALL)
  add_dependencies(packages_static static_programs old_kernel)
endif()
