cmake_minimum_required(VERSION 3.25)
# -g1 is enough for backtraces with functions and line numbers. Full debug information would
# increase the compile time by about 50%.
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1 -DNDEBUG" CACHE STRING "Flags of a RelWithDebInfo build")
project(vxenstored VERSION 0.1.0 LANGUAGES C CXX)

# Build options. VXS_SANITIZE selects a sanitizer build: "address" for ASan and UBSan, or "thread"
# for TSan. VXS_FUZZ builds the libFuzzer targets and requires clang. Use ON for long fuzzing runs,
# or "light" for a build that also runs the tests.
set(VXS_SANITIZE "" CACHE STRING "address | thread | empty")
set(VXS_FUZZ OFF CACHE STRING "Build the libFuzzer targets (clang only): ON | light | OFF")
option(VXS_WERROR "Treat warnings as errors" ON)
option(VXS_TESTS "Build the tests" ON)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "" FORCE)
endif()
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_C_STANDARD 11)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

find_program(VXS_CCACHE ccache)
if(VXS_CCACHE)
  # Without these settings, ccache does not cache files that use a precompiled header.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
    CCACHE_PCH_EXTSUM=1 CCACHE_SLOPPINESS=pch_defines,time_macros ${VXS_CCACHE})
endif()

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/tools/cmake)
include(VxsDependencies)
include(VxsTargets)
include(VxsLinkedIn)

enable_testing()
add_subdirectory(protocol)
add_subdirectory(store)
add_subdirectory(transactions)
add_subdirectory(daemon)
add_subdirectory(replication)
add_subdirectory(tools)
vxs_runs_seldom(vxenstored-supervise vxs vxs_config vxs_diagnosis vxs_history_thread vxs_logging vxs_migration
  vxs_process vxs_supervisor vxs_supervisor_channel vxs_supervisor_client vxs_tool vxs_update)
if(VXS_SANITIZE STREQUAL "" AND NOT VXS_FUZZ)  # sanitizer runtimes are shared libraries
  include(VxsStatic)
endif()
include(VxsInstall)
if(VXS_TESTS)
  add_subdirectory(tests)
endif()
