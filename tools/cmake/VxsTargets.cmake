# The functions that add the project's libraries and programs.

# The include path and compiler flags of the project's own code.
add_library(vxs_flags INTERFACE)
target_include_directories(vxs_flags INTERFACE ${PROJECT_SOURCE_DIR})
target_compile_options(vxs_flags INTERFACE
  -Wall -Wextra $<$<COMPILE_LANGUAGE:CXX>:-Wconversion>
  -fno-omit-frame-pointer -fstack-protector-strong)
target_link_libraries(vxs_flags INTERFACE fmt::fmt spdlog::spdlog Threads::Threads)

if(VXS_COVERAGE)
  # Counter relocation lets a process keep its counters in a mapped file, so that they survive
  # SIGKILL and exec. Shared libraries are left out: the tests preload them into other programs.
  set(counted "$<NOT:$<STREQUAL:$<TARGET_PROPERTY:TYPE>,SHARED_LIBRARY>>")
  target_compile_options(vxs_flags INTERFACE
    "$<${counted}:SHELL:-fprofile-instr-generate -fcoverage-mapping -mllvm -runtime-counter-relocation>")
  target_link_options(vxs_flags INTERFACE "$<${counted}:-fprofile-instr-generate>")
endif()

# One precompiled header serves all targets. CMAKE_DISABLE_PRECOMPILE_HEADERS turns it off.
add_library(vxs_precompiled STATIC ${CMAKE_CURRENT_LIST_DIR}/precompiled.cc)
target_link_libraries(vxs_precompiled PRIVATE vxs_flags)
target_precompile_headers(vxs_precompiled PRIVATE ${CMAKE_CURRENT_LIST_DIR}/precompiled.hh)

# vxs_library(NAME SOURCES file... LINK library...)
#
# Adds the library of the current directory. It may include only the headers of its own directory
# and of the libraries that it links, and libraries must not depend on each other in a cycle.
# tools/dev/check-layers verifies both rules.
function(vxs_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;LINK")
  if(NOT arg_SOURCES)
    add_library(${name} INTERFACE)
    target_link_libraries(${name} INTERFACE vxs_flags ${arg_LINK})
    return()
  endif()
  add_library(${name} STATIC ${arg_SOURCES})
  target_link_libraries(${name} PUBLIC vxs_flags ${arg_LINK})
  target_precompile_headers(${name} REUSE_FROM vxs_precompiled)
endfunction()

# vxs_executable(NAME SOURCES file... LINK library...)
function(vxs_executable name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;LINK")
  add_executable(${name} ${arg_SOURCES})
  target_link_libraries(${name} PRIVATE vxs_flags ${arg_LINK})
  target_precompile_headers(${name} REUSE_FROM vxs_precompiled)
endfunction()

# The output of protoc. Tools that parse the sources, such as clang-tidy and clangd, need it.
add_custom_target(generated_headers)
