# tests/README.md describes the tiers and labels.
# The preloaded libraries define functions that _FORTIFY_SOURCE would wrap.
add_compile_options(-U_FORTIFY_SOURCE)

include(cmake/VxsTests.cmake)

if(PROJECT_BINARY_DIR MATCHES "[ :]")
  message(WARNING "tests that use LD_PRELOAD will fail: the build path contains a space or a colon")
endif()

# Use mold if available: it links the test programs ten times faster than ld.
find_program(VXS_MOLD mold)
if(VXS_MOLD AND NOT CMAKE_CROSSCOMPILING)
  add_link_options(-fuse-ld=mold)
endif()

add_subdirectory(fakexen)
add_subdirectory(support)

add_subdirectory(lint)
add_subdirectory(unit)
add_subdirectory(fuzz)
add_subdirectory(integration)
add_subdirectory(crash)
# Instrumented builds are neither benchmarked nor packaged.
if(NOT VXS_SANITIZE AND NOT VXS_COVERAGE)
  add_subdirectory(bench)
  add_subdirectory(system)
endif()
