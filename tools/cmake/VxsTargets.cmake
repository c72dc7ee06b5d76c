# Compile flags and small helpers shared by all folders.

add_library(vxs_flags INTERFACE)
target_include_directories(vxs_flags INTERFACE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
target_compile_options(vxs_flags INTERFACE
  -Wall -Wextra $<$<COMPILE_LANGUAGE:CXX>:-Wconversion> $<$<BOOL:${VXS_WERROR}>:-Werror>
  -fno-omit-frame-pointer -fstack-protector-strong
  # The compiler inlines less in large units, and a unit is many files.
  $<$<CXX_COMPILER_ID:GNU>:--param=large-unit-insns=200000>
  # It takes a fifth less time if it leaves the larger functions of templates where they are.
  $<$<CXX_COMPILER_ID:GNU>:--param=max-inline-insns-single=20>
  # It collects its garbage from 1 GB on, instead of 128 MB.
  $<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=1000000>)
target_link_libraries(vxs_flags INTERFACE fmt::fmt spdlog::spdlog)

# vxs_unite(TARGET): its files are compiled as one, because most of a file's time goes into
# headers. So a local name is there once in a target.
# CMake's UNITY_BUILD names the files by absolute paths, with which ccache finds nothing of another checkout.
option(VXS_UNITY "Compile several files as one. OFF: less to wait for after a change of one file" ON)
function(vxs_unite name)
  get_target_property(sources ${name} SOURCES)
  set(united ${sources})
  list(FILTER united INCLUDE REGEX "[.]cc$")
  list(LENGTH united count)
  if(count LESS 2 OR NOT VXS_UNITY)
    return()
  endif()
  list(REMOVE_ITEM sources ${united})
  set(unit ${CMAKE_CURRENT_BINARY_DIR}/${name}_unit.cc)
  set(text "")
  foreach(file ${united})
    cmake_path(ABSOLUTE_PATH file NORMALIZE)
    set_property(SOURCE ${unit} APPEND PROPERTY OBJECT_DEPENDS ${file})  # it may have to be generated
    get_source_file_property(generated ${file} GENERATED)
    if(generated)
      file(RELATIVE_PATH file ${CMAKE_BINARY_DIR} ${file})
    else()
      file(RELATIVE_PATH file ${CMAKE_SOURCE_DIR} ${file})
    endif()
    string(APPEND text "#include \"${file}\"\n")
  endforeach()
  file(CONFIGURE OUTPUT ${unit} CONTENT "${text}")
  list(APPEND sources ${unit})
  set_target_properties(${name} PROPERTIES SOURCES "${sources}")
endfunction()

# Everything, dependencies' object code included, is instrumented alike.
if(VXS_SANITIZE STREQUAL "address")
  add_compile_options(-fsanitize=address)
  add_link_options(-fsanitize=address,undefined)
  add_compile_definitions(VXS_ASAN=1)
elseif(VXS_SANITIZE STREQUAL "thread")
  add_compile_options(-fsanitize=thread)
  # Some tests have their own operator new, and clang's runtime another, which comes first.
  add_link_options(-fsanitize=thread -Wl,-z,muldefs)
  add_compile_definitions(VXS_TSAN=1)
elseif(NOT VXS_SANITIZE STREQUAL "")
  message(FATAL_ERROR "VXS_SANITIZE is 'address', 'thread' or empty, not '${VXS_SANITIZE}'")
endif()

# The tests' own code is compiled quickly rather than well.
# GoogleTest's definition is part of the precompiled header, which fits only code that has it too.
# Code that it does not fit takes six seconds more, which is worth a warning.
set(VXS_TEST_CODE_OPTIONS -O0 -DGTEST_HAS_PTHREAD=1 -Winvalid-pch -Wno-error=invalid-pch)

# The counters the fuzzers steer by. Those of comparisons make every test in the same build half as
# slow again; VXS_FUZZ=ON has them, VXS_FUZZ=light does without.
set(VXS_LIGHT_COUNTERS -fsanitize-coverage=inline-8bit-counters,indirect-calls,pc-table,stack-depth)

# What the product's code alone gets: in that of the tests it would cost the compiler as much time as all
# the rest together. Not "vptr": to see whether an object is there it opens a pipe, and without descriptors
# it takes every object for a wild one and ends the process.
if(VXS_FUZZ AND NOT VXS_FUZZ STREQUAL "light")
  set(VXS_PRODUCT_CODE_OPTIONS -fsanitize=fuzzer-no-link)
endif()
if(VXS_SANITIZE STREQUAL "address")
  list(APPEND VXS_PRODUCT_CODE_OPTIONS -fsanitize=undefined -fno-sanitize=vptr -fno-sanitize-recover=undefined)
endif()

# Product code in which no request spends its time is optimised as little as makes sense. That saves g++ a
# third of its time, and clang with sanitizers more. Packages have flags of their own, the same for all code.
set(VXS_SELDOM_CODE_OPTIONS ${VXS_PRODUCT_CODE_OPTIONS}
  $<IF:$<BOOL:${VXS_SANITIZE}>,-O0,$<$<CONFIG:RelWithDebInfo>:-Og>>)

# The heaviest headers are parsed once for each kind of code: PRODUCT, SELDOM and TEST. g++ optimises a unit
# as its precompiled header was, whatever the unit's own options say.
set(CMAKE_PCH_WARN_INVALID OFF)  # a build with flags of its own parses for itself
# libstdc++ silences false warnings about its strings by pragmas, which g++ forgets in a precompiled header.
target_compile_options(vxs_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds -Wno-stringop-overflow>)
if(NOT VXS_UNITY)  # g++ gives this false warning only when it compiles single files
  target_compile_options(vxs_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-stringop-overread>)
endif()
file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/pch/empty.cc CONTENT "")
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")  # CMake's options name the header too, by a path that ccache hashes
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)
endif()
function(vxs_precompile kind)
  add_library(vxs_pch_${kind} STATIC ${CMAKE_BINARY_DIR}/pch/empty.cc)
  target_compile_options(vxs_pch_${kind} PRIVATE ${VXS_${kind}_CODE_OPTIONS})
  target_link_libraries(vxs_pch_${kind} PRIVATE vxs_flags)
  target_precompile_headers(vxs_pch_${kind} PRIVATE <tools/cmake/precompiled.hh> ${ARGN})
  # ccache hashes this file in the place of clang's precompiled header, which has paths and times in it.
  # The file can be empty, because clang names each header in there as a dependency of each unit.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    file(CONFIGURE OUTPUT CMakeFiles/vxs_pch_${kind}.dir/cmake_pch.hxx.pch.sum CONTENT "")
  endif()
endfunction()
vxs_precompile(PRODUCT)
vxs_precompile(SELDOM)
if(VXS_TESTS)
  vxs_precompile(TEST <random> <regex> <gmock/gmock.h> <gtest/gtest.h>)
  target_link_libraries(vxs_pch_TEST PRIVATE GTest::gtest GTest::gmock)
endif()

function(vxs_compile_as kind name)
  target_compile_options(${name} PRIVATE ${VXS_${kind}_CODE_OPTIONS})
  target_precompile_headers(${name} REUSE_FROM vxs_pch_${kind})
  vxs_unite(${name})
  # Programs that have code which is not optimised: see tests/support/strings.cc. Not fuzzers, because
  # that file has no counters.
  get_target_property(type ${name} TYPE)
  if(type STREQUAL "EXECUTABLE" AND VXS_TESTS AND (kind STREQUAL "TEST" OR VXS_SANITIZE) AND NOT name MATCHES "^fuzz_")
    target_sources(${name} PRIVATE $<TARGET_OBJECTS:vxs_strings>)
  endif()
endfunction()
# Benchmarks are compiled as the product is, because their loops are measured too.
function(vxs_compile_by_folder name)
  file(RELATIVE_PATH folder ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR})
  if(folder MATCHES "^tests" AND NOT folder MATCHES "^tests/bench")
    vxs_compile_as(TEST ${name})
  else()
    vxs_compile_as(PRODUCT ${name})
  endif()
endfunction()

# vxs_runs_seldom(TARGETS…): compiles them as SELDOM.
function(vxs_runs_seldom)
  foreach(name ${ARGN})
    target_compile_options(${name} PRIVATE ${VXS_SELDOM_CODE_OPTIONS})
    target_precompile_headers(${name} REUSE_FROM vxs_pch_SELDOM)
  endforeach()
endfunction()

# vxs_library(NAME [OPTIMISED] SOURCES… LINK…): a static library with the project's flags.
# OPTIMISED: tests spend their time in this code of theirs, so it is compiled as the product is.
function(vxs_library name)
  cmake_parse_arguments(A OPTIMISED "" "SOURCES;LINK" ${ARGN})
  add_library(${name} STATIC ${A_SOURCES})
  target_link_libraries(${name} PUBLIC vxs_flags ${A_LINK})
  if(A_OPTIMISED)
    vxs_compile_as(PRODUCT ${name})
  else()
    vxs_compile_by_folder(${name})
  endif()
endfunction()

# vxs_executable(NAME SOURCES… LINK…)
function(vxs_executable name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  add_executable(${name} ${A_SOURCES})
  target_link_libraries(${name} PRIVATE vxs_flags ${A_LINK})
  vxs_compile_by_folder(${name})
endfunction()

# vxs_test(NAME SOURCES… LINK… [TIMEOUT s] [PARTS n] [LABELS …]): a Google Test
# program, registered with ctest. VXS_BUILD_DIR and VXS_SOURCE_DIR tell it
# where the binaries under test and the test data lie. TIMEOUT is what a machine
# without other work may need; five times that is taken for a hang.
# PARTS: its tests together take more than a minute, so they are dealt out to NAME/1 to NAME/n.
function(vxs_test name)
  cmake_parse_arguments(A "" "TIMEOUT;PARTS" "SOURCES;LINK;LABELS" ${ARGN})
  if(NOT A_TIMEOUT)
    set(A_TIMEOUT 300)
  endif()
  math(EXPR hang "5 * ${A_TIMEOUT}")
  add_executable(${name} ${A_SOURCES})
  target_link_libraries(${name} PRIVATE vxs_flags ${A_LINK} vxs_places GTest::gtest GTest::gmock GTest::gtest_main)
  vxs_compile_as(TEST ${name})
  if(NOT A_PARTS)
    set(A_PARTS 1)
  endif()
  foreach(part RANGE 1 ${A_PARTS})
    set(test ${name})
    set(cost 0)
    set(environment VXS_BUILD_DIR=${CMAKE_BINARY_DIR} VXS_SOURCE_DIR=${CMAKE_SOURCE_DIR})
    if(A_PARTS GREATER 1)
      math(EXPR index "${part} - 1")
      string(APPEND test /${part})
      set(cost 50)  # seconds: ctest begins with the long tests, so that none runs alone at the end
      list(APPEND environment GTEST_TOTAL_SHARDS=${A_PARTS} GTEST_SHARD_INDEX=${index})
    endif()
    add_test(NAME ${test} COMMAND ${name})
    set_tests_properties(${test} PROPERTIES COST ${cost} TIMEOUT ${hang} LABELS "${A_LABELS}" ENVIRONMENT "${environment}")
  endforeach()
endfunction()

# vxs_count_for_fuzzers(TARGET): it and our libraries below it get the fuzzers' counters. Other code does
# without, because they cost time in the compiler and in each test.
function(vxs_count_for_fuzzers name)
  get_target_property(options ${name} COMPILE_OPTIONS)
  if(NOT options OR VXS_LIGHT_COUNTERS IN_LIST options)  # it has no code, or has them
    return()
  endif()
  target_compile_options(${name} PRIVATE ${VXS_LIGHT_COUNTERS})
  get_target_property(libraries ${name} LINK_LIBRARIES)
  list(FILTER libraries INCLUDE REGEX "^(vxs|fuzz)_")
  foreach(library ${libraries})
    vxs_count_for_fuzzers(${library})
  endforeach()
endfunction()

# vxs_fuzzer(NAME SOURCES… LINK…): a libFuzzer target, with VXS_FUZZ only.
function(vxs_fuzzer name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  if(NOT VXS_FUZZ)
    return()
  endif()
  add_executable(${name} ${A_SOURCES})
  vxs_compile_as(PRODUCT ${name})
  target_link_options(${name} PRIVATE -fsanitize=fuzzer)
  target_link_libraries(${name} PRIVATE vxs_flags ${A_LINK})
  if(VXS_FUZZ STREQUAL "light")
    vxs_count_for_fuzzers(${name})
  endif()
endfunction()
