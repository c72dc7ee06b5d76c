# The benchmark programs, and one Google Benchmark program for each micro_*.cc. See README.md.
set(VXS_TIER bench)

vxs_library(vxs_bench
  SOURCES
    client.cc
    host.cc
    notify_socket.cc
    process.cc
    recording.cc
    results.cc
    sample_tree.cc
    script_shell.cc
    server.cc
    systemd.cc
    usage.cc
  LINK vxs_base vxs_default_paths vxs_fake_machine vxs_test_status vxs_test_support Threads::Threads)
set(measured_programs fakexen vxenstored vxenstored-history)

vxs_executable(benchmark
  SOURCES benchmark.cc latency.cc report.cc scenarios.cc workloads.cc
  LINK vxs_bench fmt::fmt vxs_cli11)
add_dependencies(benchmark ${measured_programs} vxs)

vxs_executable(instructions
  SOURCES instructions.cc
  LINK vxs_bench fmt::fmt vxs_cli11)
vxs_preload_library(manual_clock manual_clock.cc)
add_dependencies(instructions ${measured_programs} manual_clock)

vxs_test(bench_test SOURCES bench_test.cc LINK vxs_bench RUNS ${measured_programs})
vxs_test(footprint_test SOURCES footprint_test.cc LINK vxs_bench RUNS ${measured_programs})

file(GLOB VXS_MICRO_BENCHMARKS CONFIGURE_DEPENDS micro_*.cc)
foreach(source ${VXS_MICRO_BENCHMARKS})
  get_filename_component(name ${source} NAME_WE)
  vxs_executable(${name} SOURCES ${source}
    LINK vxs_daemon vxs_history_writer vxs_test_journal vxs_test_support benchmark::benchmark
    benchmark::benchmark_main)
endforeach()

# The smoke test. It checks no times, because they vary too much on a shared machine.
vxs_add_test(bench_quick PYTHON publish_test.py RUNS benchmark)

# The limits hold only for optimised code.
if(CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo" AND NOT VXS_SANITIZE)
  vxs_add_test(bench_whole_history
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/whole-history --changes 60000 --slack 2
    RUNS vxenstored vxs web_make_history)
endif()

vxs_add_test(bench_measures_baseline
  COMMAND benchmark --quick --baseline ${PROJECT_BINARY_DIR}
    --output ${CMAKE_CURRENT_BINARY_DIR}/baseline empty-read-1
  PROPERTIES PASS_REGULAR_EXPRESSION "empty-read-1.*[0-9] to [0-9]")

# Verifies that a target can be missed.
vxs_add_test(bench_targets_reject_c_xenstored
  COMMAND benchmark --quick --test-c-xenstored --output ${CMAKE_CURRENT_BINARY_DIR}/rejected
    siblings-retries
  PROPERTIES PASS_REGULAR_EXPRESSION "siblings-retries.*missed")

# The performance gate. Instruction counts depend on the processor, the compiler and its options, so
# the baselines apply only to the settings of the release preset. Keep this condition in sync with
# CMakePresets.json.
string(REGEX MATCH "^[0-9]+" compiler_major "${CMAKE_CXX_COMPILER_VERSION}")
string(TOLOWER "${CMAKE_CXX_COMPILER_ID}" compiler_id)
set(baseline_name baselines/${CMAKE_SYSTEM_PROCESSOR}-${compiler_id}-${compiler_major}.txt)
file(GLOB baseline CONFIGURE_DEPENDS ${baseline_name})  # Reconfigures when the file is added.
vxs_add_test(instructions COMMAND instructions ${PROJECT_BINARY_DIR} ${baseline})
if(NOT (baseline AND CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo"
    AND "${CMAKE_CXX_FLAGS}${CMAKE_CXX_FLAGS_RELWITHDEBINFO}" STREQUAL "-O2 -g1 -DNDEBUG"
    AND CMAKE_UNITY_BUILD))
  # ctest lists a disabled test in its summary, so a missing baseline does not go unnoticed.
  set_tests_properties(instructions PROPERTIES DISABLED ON)
endif()
