# Self-checking clients, which verify that their connections survive a crash of the daemon.
vxs_test_library(vxs_preserved_clients
  SOURCES
    client.cc
    client_pool.cc
    counter_workload.cc
    link.cc
    pause_recorder.cc
    private_tree.cc
    reply_checks.cc
    request_tracker.cc
    resources.cc
    ring_link.cc
    shared_state.cc
    toolstack.cc
    watch_workload.cc
  LINK vxs_crash_model)

# Runs between the supervisor and the daemon, and sets a crash point before the daemon starts.
vxs_test_program(crash_runner
  SOURCES
    crash_runner.cc
    ${PROJECT_SOURCE_DIR}/daemon/app/embedded_elf_note.cc
  LINK vxs_update vxs_test_support)

# Kills the daemon while the clients run.
vxs_test_program(preserved_soak
  SOURCES
    crash_point_plan.cc
    host.cc
    killer.cc
    main.cc
    options.cc
    soak.cc
  LINK vxs_preserved_clients CLI11::CLI11
  RUNS crash_runner fakexen slow_disk vxenstored)

function(vxs_preserved_soak name)
  vxs_add_test(preserved_soak_${name} COMMAND preserved_soak ${ARGN})
endfunction()
vxs_preserved_soak(load --kills 0 --seconds 5 --supervisor off)
vxs_preserved_soak(guests_load --kills 0 --seconds 5 --supervisor off --clients 8 --guests 8)
vxs_preserved_soak(guests --kills 30 --clients 8 --guests 8)
vxs_preserved_soak(guests_disk --kills 15 --clients 8 --guests 8 --durability disk --journal /tmp)
vxs_preserved_soak(process --kills 100 --guests 32)
# With disk durability, replies and any output queued behind them are held until the sync completes.
# This is a regression test: a kill used to lose some of that output.
vxs_preserved_soak(disk --kills 30 --durability disk --journal /tmp)
vxs_preserved_soak(volatile --kills 20 --preserve-connections off --supervisor off)

# Crash once at every point in docs/internals/crash-points.md, with each kind of journal. The slow
# disk also makes the daemon reject live updates. `tests/long crash-points` adds runs without guests
# and without the slow disk.
vxs_preserved_soak(points --crash-points 1 --clients 8 --guests 8)
vxs_preserved_soak(points_disk
  --crash-points 1 --clients 8 --guests 8 --durability disk --journal /tmp --slow-disk)

# Tests the soak's own checkers and crash points.
vxs_test(preserved_checkers_test
  SOURCES
    checkers_test.cc
    crash_points_test.cc
    guests_checkers_test.cc
    scripted_ring.cc
    scripted_server.cc
    simulation.cc
    units_test.cc
  LINK vxs_preserved_clients
  RUNS vxenstored
  SHARDS 2)
