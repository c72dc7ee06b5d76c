add_subdirectory(json)

vxs_library(vxs_base
  SOURCES
    checksum_line.cc
    crc32c.cc
    duration.cc
    env.cc
    keep_free.cc
    memory_file.cc
    packet.cc
    posix_env.cc
    process_exit.cc
    replace_file.cc
    result.cc
    subprocess.cc
    text.cc
    time_text.cc)

# The version is a separate object file, so that a new commit recompiles nothing else.
add_custom_target(vxs_update_version BYPRODUCTS version.cc
  COMMAND ${CMAKE_COMMAND} -DVERSION=${PROJECT_VERSION} -DSOURCE_DIR=${PROJECT_SOURCE_DIR}
    -DINPUT=${CMAKE_CURRENT_SOURCE_DIR}/version.cc.in -DOUTPUT=${CMAKE_CURRENT_BINARY_DIR}/version.cc
    -P ${PROJECT_SOURCE_DIR}/tools/cmake/VxsVersion.cmake
  COMMENT "Checking the version" VERBATIM)
add_library(vxs_version STATIC ${CMAKE_CURRENT_BINARY_DIR}/version.cc)
add_dependencies(vxs_version vxs_update_version)
target_link_libraries(vxs_version PRIVATE vxs_flags)
target_link_libraries(vxs_base PUBLIC vxs_version)
