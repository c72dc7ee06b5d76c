# The benchmark programs, and one Google Benchmark program for each micro_*.cc. See README.md.
set(VXS_TIER bench)

vxs_library(vxs_bench
  SOURCES
    block_script.cc
    bulk.cc
    closed_loop.cc
    connection.cc
    cpu_meter.cc
    echo_server.cc
    generator.cc
    guest_host.cc
    meter.cc
    process.cc
    ring_connection.cc
    ring_guests.cc
    ring_load.cc
    ring_sessions.cc
    runner.cc
    sample_tree.cc
    server.cc
    simple_scripts.cc
    supervised.cc
    thresholds.cc
    vm_lifecycle.cc
    vm_sessions.cc
    wire.cc
    workload.cc
  LINK vxs_base vxs_default_paths vxs_fake_machine Threads::Threads)

vxs_executable(loadgen
  SOURCES loadgen.cc options.cc report.cc
  LINK vxs_bench fmt::fmt CLI11::CLI11 nlohmann_json::nlohmann_json)

vxs_executable(recovery
  SOURCES recovery.cc
  LINK vxs_bench fmt::fmt CLI11::CLI11)

vxs_executable(restart
  SOURCES restart.cc
  LINK vxs_bench fmt::fmt CLI11::CLI11)

vxs_executable(update
  SOURCES update.cc
  LINK vxs_bench fmt::fmt CLI11::CLI11)

vxs_executable(instructions
  SOURCES instructions.cc
  LINK vxs_bench fmt::fmt CLI11::CLI11)

vxs_test(bench_test SOURCES bench_test.cc LINK vxs_bench)

file(GLOB VXS_MICRO_BENCHMARKS CONFIGURE_DEPENDS micro_*.cc)
foreach(source ${VXS_MICRO_BENCHMARKS})
  get_filename_component(name ${source} NAME_WE)
  vxs_executable(${name} SOURCES ${source}
    LINK vxs_app vxs_history_writer vxs_test_journal benchmark::benchmark benchmark::benchmark_main)
endforeach()

foreach(program instructions loadgen recovery restart update)
  add_dependencies(${program} fakexen vxenstored vxenstored-supervise)
endforeach()

# Smoke tests. They have no time limits, because timings vary too much on a shared machine.
# check_thresholds enforces those limits.
vxs_add_test(bench_quick COMMAND loadgen --quick --threshold eagain=0)
vxs_add_test(bench_rings_quick COMMAND loadgen --quick --servers c,vxs --workloads ring-)
vxs_add_test(bench_scale_quick
  COMMAND loadgen --quick --servers vxs --alive all
    --workloads scale-start-10,scale-start-300,scale-write-10,scale-write-300)
vxs_add_test(bench_restart_quick COMMAND restart --runs 3 --tail 20000)
vxs_add_test(bench_update_quick COMMAND update --runs 3)

# Verifies that the threshold checks can fail.
vxs_add_test(bench_thresholds_reject_c_xenstored
  COMMAND loadgen --quick --servers c,vxs --workloads write-1,siblings-8,watches-0,watches-10000
    --default-thresholds --vxenstored ${CMAKE_CURRENT_SOURCE_DIR}/stock_as_vxenstored
  PROPERTIES PASS_REGULAR_EXPRESSION "EXCEEDED eagain of siblings-8.*EXCEEDED watch-growth")

# The performance gate. Instruction counts depend on the processor, the compiler and its options, so
# the baselines apply only to the settings of the release preset. Keep this condition in sync with
# CMakePresets.json.
string(REGEX MATCH "^[0-9]+" compiler_major "${CMAKE_CXX_COMPILER_VERSION}")
string(TOLOWER "${CMAKE_CXX_COMPILER_ID}" compiler_id)
set(baseline_name baselines/${CMAKE_SYSTEM_PROCESSOR}-${compiler_id}-${compiler_major}.txt)
file(GLOB baseline CONFIGURE_DEPENDS ${baseline_name})  # Reconfigures when the file is added.
vxs_add_test(instructions COMMAND instructions ${PROJECT_BINARY_DIR} ${baseline} --limit 1.05)
if(NOT (baseline AND CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo"
    AND "${CMAKE_CXX_FLAGS}${CMAKE_CXX_FLAGS_RELWITHDEBINFO}" STREQUAL "-O2 -g1 -DNDEBUG"
    AND CMAKE_UNITY_BUILD AND CMAKE_UNITY_BUILD_BATCH_SIZE EQUAL 16))
  # ctest lists a disabled test in its summary, so a missing baseline does not go unnoticed.
  set_tests_properties(instructions PROPERTIES DISABLED ON)
endif()
