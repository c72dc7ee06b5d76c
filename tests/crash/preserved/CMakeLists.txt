# Tests that connections survive a daemon crash: self-checking clients, and a soak test that kills
# the daemon while they run.
vxs_library(vxs_preserved_clients
  SOURCES shared_state.cc client.cc request_tracker.cc client_pool.cc reply_checks.cc link.cc private_tree.cc counter_workload.cc
          pause_recorder.cc resources.cc ring_link.cc toolstack.cc watch_workload.cc
  LINK vxs_crash_support Threads::Threads)

vxs_executable(preserved_soak
  SOURCES crash_points.cc host.cc killer.cc main.cc options.cc crash_point_plan.cc soak.cc crash_point_tracer.cc
  LINK vxs_preserved_clients CLI11::CLI11 Threads::Threads)
# Put the binary next to kill_soak.
set_target_properties(preserved_soak PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/crash)
add_dependencies(preserved_soak vxenstored vxenstored-supervise fakexen)

# Runs between the supervisor and the daemon, and sets a crash point before the daemon starts.
vxs_executable(crash_runner
  SOURCES crash_points.cc crash_runner.cc ${CMAKE_SOURCE_DIR}/daemon/app/embedded_elf_note.cc
  LINK vxs_process vxs_journal_writer)
set_target_properties(crash_runner PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/crash)
add_dependencies(preserved_soak crash_runner slow_disk)

function(vxs_kept_soak name)
  add_test(NAME ${name} COMMAND preserved_soak ${ARGN})
  set_tests_properties(${name} PROPERTIES TIMEOUT 1500 LABELS crash
    ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR};VXS_SOURCE_DIR=${CMAKE_SOURCE_DIR}")
endfunction()
vxs_kept_soak(preserved_soak_load --kills 0 --seconds 5 --supervisor off)
vxs_kept_soak(preserved_soak_guests_load --kills 0 --seconds 5 --supervisor off --clients 8 --guests 8)
vxs_kept_soak(preserved_soak_guests --kills 30 --clients 8 --guests 8)
vxs_kept_soak(preserved_soak_guests_disk --kills 15 --clients 8 --guests 8 --durability disk --journal /tmp)
vxs_kept_soak(preserved_soak_process --kills 100 --guests 32)
# With disk durability, replies and any output queued behind them are held until the sync completes.
# This is a regression test: a kill used to lose some of that output.
vxs_kept_soak(preserved_soak_disk --kills 30 --durability disk --journal /tmp)
vxs_kept_soak(preserved_soak_volatile --kills 20 --preserve-connections off --supervisor off)

# Crash once at every point in docs/internals/crash-points.md, with each kind of journal. The slow
# disk also makes the daemon reject live updates. `tests/long crash-points` adds runs without guests
# and without the slow disk.
vxs_kept_soak(preserved_soak_points --crash-points 1 --clients 8 --guests 8)
vxs_kept_soak(preserved_soak_points_disk
  --crash-points 1 --clients 8 --guests 8 --durability disk --journal /tmp --slow-disk)
vxs_test(crash_points_test
  SOURCES crash_points.cc crash_points_test.cc crash_point_tracer.cc LABELS crash)
add_dependencies(crash_points_test vxenstored vxenstored-supervise)

vxs_test(preserved_checkers_test
  SOURCES checkers_test.cc guests_checkers_test.cc scripted_ring.cc scripted_server.cc
          simulation.cc units_test.cc
  LINK vxs_preserved_clients TIMEOUT 300 LABELS crash PARTS 2)
