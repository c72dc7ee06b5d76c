# The functions that add tests, their libraries and their helper programs.

# Test programs, helper programs and preloaded libraries. See tests/support/helper_path.hh.
set(VXS_TEST_BIN ${PROJECT_BINARY_DIR}/tests/bin)

# Every test has the label of one tier, which its directory sets in VXS_TIER. The other labels are:
#
#   default        A plain tools/check runs it. labels.cmake adds this label.
#   pool           A plain tools/check runs it if gRPC and etcd are available.
#   slow           .ci/run omits it. labels.cmake adds this label.
#   sanitize       `tools/check asan` runs it under ASan and UBSan: unit tests, and code that guests reach.
#   sanitize_long  Only `tests/long asan` does that.
#   threads        `tests/long tsan` runs it under TSan.
#
# The target LABEL_tests builds the programs that the tests with that label need.
foreach(label unit integration crash system bench lint default pool slow sanitize sanitize_long threads)
  add_custom_target(${label}_tests)
endforeach()

set(VXS_TEST_ENVIRONMENT VXS_BUILD_DIR=${PROJECT_BINARY_DIR} VXS_SOURCE_DIR=${PROJECT_SOURCE_DIR}
  PYTHONPATH=${PROJECT_SOURCE_DIR}/tests/support VXS_REPOSITORY=)
if(VXS_SANITIZE STREQUAL "address")
  # Stack-use-after-return detection slows the tests by a third. The default quarantine of 256 MB
  # and full allocation stack traces cost as much again.
  list(APPEND VXS_TEST_ENVIRONMENT
    ASAN_OPTIONS=detect_stack_use_after_return=0:quarantine_size_mb=16:malloc_context_size=10
    LSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/lsan.supp:print_suppressions=0
    UBSAN_OPTIONS=print_stacktrace=1)
elseif(VXS_SANITIZE STREQUAL "thread")
  list(APPEND VXS_TEST_ENVIRONMENT
    TSAN_OPTIONS=halt_on_error=1:suppressions=${PROJECT_SOURCE_DIR}/tests/tsan.supp)
endif()

add_library(vxs_test_precompiled OBJECT ${CMAKE_CURRENT_LIST_DIR}/precompiled.cc)
target_link_libraries(vxs_test_precompiled PRIVATE vxs_flags GTest::gmock)
target_precompile_headers(vxs_test_precompiled PRIVATE ${CMAKE_CURRENT_LIST_DIR}/precompiled.hh)

# Optimising test code takes longer than it saves when the tests run. Use the dev preset to debug it.
set(VXS_TEST_OPTIONS -O0 $<$<NOT:$<CONFIG:Debug>>:-g0>)
target_compile_options(vxs_test_precompiled PRIVATE ${VXS_TEST_OPTIONS})

# vxs_compile_quickly(TARGET): uses these options and the precompiled header.
function(vxs_compile_quickly name)
  target_compile_options(${name} PRIVATE ${VXS_TEST_OPTIONS})
  if(NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
    target_precompile_headers(${name} REUSE_FROM vxs_test_precompiled)
  endif()
endfunction()

# vxs_optimise(TARGET): undoes vxs_compile_quickly() for a test that computes for minutes.
function(vxs_optimise name)
  if(CMAKE_BUILD_TYPE MATCHES "^Rel" OR VXS_MUTANTS)
    target_compile_options(${name} PRIVATE -O2)
    set_target_properties(${name} PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
  endif()
endfunction()

# vxs_test_library(NAME SOURCES file... LINK library...)
#
# Adds a library of code that several test programs share.
function(vxs_test_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;LINK")
  add_library(${name} STATIC ${arg_SOURCES})
  target_link_libraries(${name} PUBLIC vxs_flags ${arg_LINK} GTest::gmock)
  vxs_compile_quickly(${name})
endfunction()

# vxs_test_program(NAME SOURCES file... LINK library... [RUNS target...])
#
# Adds a program in VXS_TEST_BIN. RUNS lists the programs that it starts and the libraries that it
# preloads, which are built with it.
function(vxs_test_program name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;LINK;RUNS")
  add_executable(${name} ${arg_SOURCES})
  target_link_libraries(${name} PRIVATE vxs_flags ${arg_LINK} GTest::gmock)
  vxs_compile_quickly(${name})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${VXS_TEST_BIN})
  if(arg_RUNS)
    add_dependencies(${name} ${arg_RUNS})
  endif()
endfunction()

# vxs_preload_library(NAME file...)
#
# Adds VXS_TEST_BIN/libNAME.so for LD_PRELOAD. Uninstrumented programs such as git inherit that
# variable, so the library is built without sanitizers.
function(vxs_preload_library name)
  add_library(${name} SHARED ${ARGN} ${PROJECT_SOURCE_DIR}/tests/support/allow_test_files.cc)
  target_link_libraries(${name} PRIVATE vxs_flags)
  target_compile_options(${name} PRIVATE -fno-sanitize=all)
  target_link_options(${name} PRIVATE -fno-sanitize=all)
  set_target_properties(${name} PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${VXS_TEST_BIN})
endfunction()

# Seconds. The timeout only catches hangs, and is long enough for a heavily loaded machine.
set(VXS_TEST_TIMEOUT 1500)

include(${CMAKE_CURRENT_LIST_DIR}/cost.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/labels.cmake)

# vxs_add_test(NAME {COMMAND | PYTHON} argument... [RUNS target...] [LABELS label...]
#              [ENVIRONMENT name=value...] [PROPERTIES name value...])
#
# Registers a command with ctest. RUNS lists the targets that it needs, apart from the command
# itself. Exit status 77 means that the test was skipped. PYTHON runs a script in the current source
# directory.
function(vxs_add_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "COMMAND;PYTHON;RUNS;LABELS;ENVIRONMENT;PROPERTIES")
  if(arg_PYTHON)
    set(arg_COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${arg_PYTHON})
  endif()
  if(NOT VXS_TIER)
    message(FATAL_ERROR "cannot add the test ${name}: its directory does not set VXS_TIER")
  endif()
  vxs_test_labels(labels ${name} ${VXS_TIER} ${arg_LABELS})
  set(environment ${VXS_TEST_ENVIRONMENT} ${arg_ENVIRONMENT})
  vxs_test_cost(cost ${name} ${VXS_TIER})
  add_test(NAME ${name} COMMAND ${arg_COMMAND})
  set_tests_properties(${name} PROPERTIES
    LABELS "${labels}" ENVIRONMENT "${environment}" TIMEOUT ${VXS_TEST_TIMEOUT} SKIP_RETURN_CODE 77
    COST ${cost} ${arg_PROPERTIES})

  list(GET arg_COMMAND 0 program)
  if(TARGET ${program})
    list(APPEND arg_RUNS ${program})
  endif()
  if(arg_RUNS)
    foreach(label ${labels})
      add_dependencies(${label}_tests ${arg_RUNS})
    endforeach()
  endif()
endfunction()

# vxs_test(NAME SOURCES file... LINK library... [RUNS target...] [LABELS label...]
#          [TSAN_ONLY pattern...] [SANITIZERS_SKIP pattern...] [SANITIZERS_ENV name=value...])
#
# Adds a GoogleTest program and registers each of its suites with ctest, as NAME.SUITE.
#
#   TSAN_ONLY        The test cases to run in a TSan build. The default is all.
#   SANITIZERS_SKIP  The test cases to leave out in ASan and TSan builds, which are unoptimised.
#   SANITIZERS_ENV   Variables for those builds, usually to reduce the number of iterations.
function(vxs_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" ""
    "SOURCES;LINK;RUNS;LABELS;TSAN_ONLY;SANITIZERS_SKIP;SANITIZERS_ENV")
  vxs_test_program(${name}
    SOURCES ${arg_SOURCES}
    LINK ${arg_LINK} vxs_default_paths GTest::gtest_main
    RUNS ${arg_RUNS})

  vxs_test_labels(labels ${name} ${VXS_TIER} ${arg_LABELS})
  foreach(label ${labels})
    add_dependencies(${label}_tests ${name})
  endforeach()

  set(filter *)
  set(environment ${VXS_TEST_ENVIRONMENT})
  if(VXS_SANITIZE STREQUAL "thread" AND arg_TSAN_ONLY)
    list(JOIN arg_TSAN_ONLY : filter)
  endif()
  if(VXS_SANITIZE)
    string(JOIN : skip ${arg_SANITIZERS_SKIP})
    string(APPEND filter -${skip})
    list(APPEND environment ${arg_SANITIZERS_ENV})
  endif()

  set(script ${CMAKE_CURRENT_BINARY_DIR}/${name}_suites.cmake)
  configure_file(${CMAKE_CURRENT_FUNCTION_LIST_DIR}/suites.cmake.in ${script} @ONLY)
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${script})
endfunction()

# vxs_replaces_operator_new(PROGRAM): clang's TSan runtime also defines operator new.
function(vxs_replaces_operator_new name)
  if(VXS_SANITIZE STREQUAL "thread")
    target_link_options(${name} PRIVATE LINKER:-z,muldefs)
  endif()
endfunction()
