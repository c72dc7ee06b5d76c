# Compiler flags and helper functions shared by all directories.

add_library(vxs_flags INTERFACE)
target_include_directories(vxs_flags INTERFACE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
target_compile_options(vxs_flags INTERFACE
  -Wall -Wextra $<$<COMPILE_LANGUAGE:CXX>:-Wconversion> $<$<BOOL:${VXS_WERROR}>:-Werror>
  -fno-omit-frame-pointer -fstack-protector-strong
  # GCC inlines less in large translation units, and unity builds make them large.
  $<$<CXX_COMPILER_ID:GNU>:--param=large-unit-insns=200000>
  # Not inlining larger template functions reduces the compile time by 20%.
  $<$<CXX_COMPILER_ID:GNU>:--param=max-inline-insns-single=20>
  # Start GCC's garbage collection at 1 GB instead of 128 MB.
  $<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=1000000>)
target_link_libraries(vxs_flags INTERFACE fmt::fmt spdlog::spdlog)

# vxs_unite(TARGET): compiles the target's sources as one translation unit (a unity build), because
# parsing headers dominates the compile time. File-local names must therefore be unique within a
# target. CMake's UNITY_BUILD uses absolute paths, which prevents ccache from sharing results
# between checkouts.
option(VXS_UNITY "Use unity builds. Turn off for faster rebuilds after editing a single file" ON)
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
    # The file may be generated.
    set_property(SOURCE ${unit} APPEND PROPERTY OBJECT_DEPENDS ${file})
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

# Instrument all code in the same way, including dependencies that are built here.
if(VXS_SANITIZE STREQUAL "address")
  add_compile_options(-fsanitize=address)
  add_link_options(-fsanitize=address,undefined)
  add_compile_definitions(VXS_ASAN=1)
elseif(VXS_SANITIZE STREQUAL "thread")
  add_compile_options(-fsanitize=thread)
  # Some tests define operator new, as does clang's TSan runtime, which is linked first.
  add_link_options(-fsanitize=thread -Wl,-z,muldefs)
  add_compile_definitions(VXS_TSAN=1)
elseif(NOT VXS_SANITIZE STREQUAL "")
  message(FATAL_ERROR "invalid VXS_SANITIZE '${VXS_SANITIZE}': expected 'address', 'thread' or empty")
endif()

# Test code is not optimised, to reduce the compile time. The precompiled header is built with
# GTEST_HAS_PTHREAD and is valid only for code that defines it too. Warn if the header cannot be
# used, because that adds six seconds per file.
set(VXS_TEST_CODE_OPTIONS -O0 -DGTEST_HAS_PTHREAD=1 -Winvalid-pch -Wno-error=invalid-pch)

# Coverage counters for VXS_FUZZ=light. They omit comparison tracing (which VXS_FUZZ=ON includes),
# because it slows down every test in the same build by 50%.
set(VXS_LIGHT_COUNTERS -fsanitize-coverage=inline-8bit-counters,indirect-calls,pc-table,stack-depth)

# Instrumentation for product code only; applying it to the tests would double the compile time. The
# vptr check is disabled because it opens a pipe to probe an address. When no file descriptors are
# left, it considers every object invalid and aborts the process.
if(VXS_FUZZ AND NOT VXS_FUZZ STREQUAL "light")
  set(VXS_PRODUCT_CODE_OPTIONS -fsanitize=fuzzer-no-link)
endif()
if(VXS_SANITIZE STREQUAL "address")
  list(APPEND VXS_PRODUCT_CODE_OPTIONS -fsanitize=undefined -fno-sanitize=vptr -fno-sanitize-recover=undefined)
endif()

# Product code that is not on the request path (SELDOM) gets minimal optimisation. This reduces the
# compile time by a third with g++, and by more with clang and sanitizers. Package builds use their
# own flags for all code.
set(VXS_SELDOM_CODE_OPTIONS ${VXS_PRODUCT_CODE_OPTIONS}
  $<IF:$<BOOL:${VXS_SANITIZE}>,-O0,$<$<CONFIG:RelWithDebInfo>:-Og>>)

# The most expensive headers are precompiled for each kind of code: PRODUCT, SELDOM and TEST. g++
# uses the optimisation level of the precompiled header, regardless of a file's own options.
set(CMAKE_PCH_WARN_INVALID OFF)  # builds with custom flags parse the headers normally
# libstdc++ uses pragmas to suppress false positives in std::string, but g++ drops them in a
# precompiled header.
target_compile_options(vxs_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds -Wno-stringop-overflow>)
if(NOT VXS_UNITY)  # this g++ false positive occurs only in non-unity builds
  target_compile_options(vxs_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-stringop-overread>)
endif()
file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/pch/empty.cc CONTENT "")
# CMake's default options also pass the header's path, which would become part of the ccache hash.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)
endif()
function(vxs_precompile kind)
  add_library(vxs_pch_${kind} STATIC ${CMAKE_BINARY_DIR}/pch/empty.cc)
  target_compile_options(vxs_pch_${kind} PRIVATE ${VXS_${kind}_CODE_OPTIONS})
  target_link_libraries(vxs_pch_${kind} PRIVATE vxs_flags)
  target_precompile_headers(vxs_pch_${kind} PRIVATE <tools/cmake/precompiled.hh> ${ARGN})
  # ccache hashes this file instead of clang's precompiled header, which contains paths and
  # timestamps. The file can be empty, because clang lists every precompiled header as a dependency
  # of each translation unit.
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
  # Give executables that contain unoptimised code an optimised std::string
  # (tests/support/strings.cc). Fuzzers are excluded, because that file has no coverage counters.
  get_target_property(type ${name} TYPE)
  if(type STREQUAL "EXECUTABLE" AND VXS_TESTS AND (kind STREQUAL "TEST" OR VXS_SANITIZE) AND NOT name MATCHES "^fuzz_")
    target_sources(${name} PRIVATE $<TARGET_OBJECTS:vxs_strings>)
  endif()
endfunction()
# Benchmarks are compiled like product code, because their loops are part of the measurement.
function(vxs_compile_by_folder name)
  file(RELATIVE_PATH folder ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR})
  if(folder MATCHES "^tests" AND NOT folder MATCHES "^tests/bench")
    vxs_compile_as(TEST ${name})
  else()
    vxs_compile_as(PRODUCT ${name})
  endif()
endfunction()

# vxs_runs_seldom(TARGETS...): compiles targets that are not on the request path with minimal
# optimisation.
function(vxs_runs_seldom)
  foreach(name ${ARGN})
    target_compile_options(${name} PRIVATE ${VXS_SELDOM_CODE_OPTIONS})
    target_precompile_headers(${name} REUSE_FROM vxs_pch_SELDOM)
  endforeach()
endfunction()

# vxs_library(NAME [OPTIMISED] SOURCES... LINK...): adds a static library with the project's flags.
# OPTIMISED compiles a performance-critical test library like product code.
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

# vxs_executable(NAME SOURCES... LINK...): adds an executable with the project's flags.
function(vxs_executable name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  add_executable(${name} ${A_SOURCES})
  target_link_libraries(${name} PRIVATE vxs_flags ${A_LINK})
  vxs_compile_by_folder(${name})
endfunction()

# vxs_test(NAME SOURCES... LINK... [TIMEOUT s] [PARTS n] [LABELS ...]): adds a GoogleTest program
# and registers it with ctest. VXS_BUILD_DIR and VXS_SOURCE_DIR in its environment locate the
# binaries under test and the test data.
#
# TIMEOUT is the longest expected run time on an idle machine; ctest allows five times as long.
# PARTS shards a program that takes more than a minute into the tests NAME/1 to NAME/n.
function(vxs_test name)
  cmake_parse_arguments(A "" "TIMEOUT;PARTS" "SOURCES;LINK;LABELS" ${ARGN})
  if(NOT A_TIMEOUT)
    set(A_TIMEOUT 300)
  endif()
  math(EXPR hang "5 * ${A_TIMEOUT}")
  add_executable(${name} ${A_SOURCES})
  target_link_libraries(${name} PRIVATE vxs_flags ${A_LINK} vxs_default_paths GTest::gtest GTest::gmock GTest::gtest_main)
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
      # In seconds. ctest starts expensive tests first, so that they do not run alone at the end.
      set(cost 50)
      list(APPEND environment GTEST_TOTAL_SHARDS=${A_PARTS} GTEST_SHARD_INDEX=${index})
    endif()
    add_test(NAME ${test} COMMAND ${name})
    set_tests_properties(${test} PROPERTIES COST ${cost} TIMEOUT ${hang} LABELS "${A_LABELS}" ENVIRONMENT "${environment}")
  endforeach()
endfunction()

# vxs_count_for_fuzzers(TARGET): adds coverage counters to TARGET and to the project libraries that
# it links. Other code is left uninstrumented to save compile time and test time.
function(vxs_count_for_fuzzers name)
  get_target_property(options ${name} COMPILE_OPTIONS)
  if(NOT options OR VXS_LIGHT_COUNTERS IN_LIST options)  # no code, or already instrumented
    return()
  endif()
  target_compile_options(${name} PRIVATE ${VXS_LIGHT_COUNTERS})
  get_target_property(libraries ${name} LINK_LIBRARIES)
  list(FILTER libraries INCLUDE REGEX "^(vxs|fuzz)_")
  foreach(library ${libraries})
    vxs_count_for_fuzzers(${library})
  endforeach()
endfunction()

# vxs_fuzzer(NAME SOURCES... LINK...): adds a libFuzzer target if VXS_FUZZ is set.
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
