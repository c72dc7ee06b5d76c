# The load generator, the recovery benchmark, and one Google Benchmark binary for each micro_*.cc.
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
  vxs_executable(${name} SOURCES ${source} LINK vxs_app benchmark::benchmark benchmark::benchmark_main)
endforeach()

# These tests allow ten times the project's thresholds and discount time spent waiting for a CPU, so
# that they detect regressions rather than noise from concurrent tests. They are skipped in
# sanitizer builds, where the instrumentation dominates the timings.
if(VXS_SANITIZE STREQUAL "")
  add_dependencies(bench_tests loadgen restart update)
  add_dependencies(loadgen fakexen vxenstored)
  add_test(NAME bench_quick COMMAND loadgen --quick --default-thresholds --threshold-factor 10)
  add_test(NAME bench_thresholds_reject_c_xenstored
    COMMAND loadgen --quick --servers c,vxs --workloads write-1,siblings-8,watches-0,watches-10000
            --default-thresholds --vxenstored ${CMAKE_CURRENT_SOURCE_DIR}/stock_as_vxenstored)
  add_test(NAME bench_rings_quick
    COMMAND loadgen --quick --servers c,vxs --workloads ring- --threshold cpu-ratio=1 --threshold-factor 10)
  add_test(NAME bench_scale_quick
    COMMAND loadgen --quick --servers vxs --alive all
            --workloads scale-start-10,scale-start-300,scale-write-10,scale-write-300 --threshold scale-growth=1.2 --threshold-factor 10)
  add_dependencies(restart vxenstored vxenstored-supervise fakexen)
  add_test(NAME bench_restart_quick COMMAND restart --runs 3 --tail 20000 --limit-ms 1000)
  add_dependencies(loadgen vxenstored-supervise)
  add_dependencies(update vxenstored vxenstored-supervise fakexen)
  add_test(NAME bench_update_quick COMMAND update --runs 3 --limit-ms 500)
  set_tests_properties(bench_quick bench_thresholds_reject_c_xenstored bench_rings_quick bench_scale_quick
    bench_restart_quick bench_update_quick PROPERTIES
    TIMEOUT 900 LABELS bench ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR}")
  set_tests_properties(bench_thresholds_reject_c_xenstored PROPERTIES
    PASS_REGULAR_EXPRESSION "EXCEEDED eagain of siblings-8.*EXCEEDED watch-growth")
endif()
