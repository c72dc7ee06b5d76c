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

# Kills the daemon while the clients run.
vxs_test_program(kill_soak
  SOURCES
    crash_point_plan.cc
    host.cc
    killer.cc
    main.cc
    options.cc
    soak.cc
  LINK vxs_fake_replicator vxs_preserved_clients vxs_cli11
  RUNS crash_at_start fakexen slow_disk vxenstored)

function(vxs_kill_soak name)
  vxs_add_test(kill_soak_${name} COMMAND kill_soak ${ARGN})
endfunction()
vxs_kill_soak(load --kills 0 --seconds 5)
vxs_kill_soak(guests_load --kills 0 --seconds 5 --clients 8 --guests 8)
vxs_kill_soak(guests --kills 30 --clients 8 --guests 8)
vxs_kill_soak(daemon --kills 100 --guests 32)
# An HA store holds replies, and any output queued behind them, until their records are replicated.
# This is a regression test: a kill used to lose some of that output.
vxs_kill_soak(ha --kills 30 --ha-store)
vxs_kill_soak(all --kills 50 --kill-all)
vxs_kill_soak(all_on_disk --kills 20 --kill-all --clients 8 --directory /var/tmp)
# Sanitizer builds have assertions enabled.
vxs_kill_soak(short --kills 10 --clients 4 --guests 4 LABELS sanitize)
vxs_kill_soak(all_short --kills 10 --kill-all --clients 4 LABELS sanitize)

# Crash once at every point in docs/internals/crash-points.md. `tests/long crash-points` adds runs
# without guests and on a slow disk.
vxs_kill_soak(points --crash-points 1 --clients 8 --guests 8)
vxs_kill_soak(points_ha --crash-points 1 --clients 8 --ha-store)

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
  RUNS test_supervisor vxenstored)
