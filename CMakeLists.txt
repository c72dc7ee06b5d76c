cmake_minimum_required(VERSION 3.25)
project(vxenstored VERSION 0.7.0 LANGUAGES C CXX)

# CMakePresets.json has the usual configurations: dev, release, asan, tsan, fuzz and coverage.
option(BUILD_TESTING "Build the tests" ON)
option(CMAKE_UNITY_BUILD "Compile each library as one unit, which is several times faster" ON)
option(VXS_STATIC "Also link static programs, for the static archive and the Xenstore domain" OFF)
option(VXS_FUZZ "Build the libFuzzer targets (requires clang)" OFF)
option(VXS_COVERAGE "Count the executed lines and branches (requires clang)" OFF)
set(VXS_SANITIZE "" CACHE STRING "Sanitizers to enable: address (with UBSan), thread, or empty")

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "The build type" FORCE)
  set_property(CACHE CMAKE_CXX_FLAGS_RELWITHDEBINFO PROPERTY VALUE "-O2 -g1 -DNDEBUG")
endif()
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_C_STANDARD 11)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)

list(APPEND CMAKE_MODULE_PATH ${PROJECT_SOURCE_DIR}/tools/cmake)
include(VxsCompiler)
include(VxsHardening)
include(VxsDependencies)
include(VxsTargets)

# Each directory depends only on those before it.
add_subdirectory(protocol)
add_subdirectory(store)
add_subdirectory(transactions)
add_subdirectory(daemon)
add_subdirectory(replication)
add_subdirectory(tools)

if(VXS_STATIC)
  include(VxsStatic)
endif()
include(VxsInstall)

if(BUILD_TESTING)
  enable_testing()
  add_subdirectory(tests)
endif()
