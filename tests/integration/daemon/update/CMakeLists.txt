vxs_test_program(update_dummy
  SOURCES
    update_dummy.cc
    ${PROJECT_SOURCE_DIR}/daemon/app/embedded_elf_note.cc
  LINK vxs_daemon)

vxs_test_program(fake_xenstored_4_22
  SOURCES swap/fake_xenstored_4_22.cc)

# Live update between vxenstored binaries and, in swap/, hot swap with the distribution's daemons.
vxs_test(update_integration_test
  SOURCES
    elf_note_test.cc
    guests_test.cc
    library_upgrade_test.cc
    live_updater_test.cc
    load_test.cc
    refusal_test.cc
    supervisor_reexec_test.cc
    update_fixture.cc
    update_test.cc
    swap/crash_point_on_exec.cc
    swap/crash_points_test.cc
    swap/failed_takeover_test.cc
    swap/from_oxenstored_test.cc
    swap/guests_test.cc
    swap/round_trip_test.cc
    swap/swap_fixture.cc
    swap/synthetic_stream.cc
    swap/synthetic_stream_test.cc
    swap/take_over_test.cc
    swap/version_2_test.cc
  LINK vxs_daemon vxs_guest_modes vxs_test_history vxs_test_support
  RUNS fake_xenstored_4_22 fakexen hang_before_ready update_dummy vxenstored vxs
  LABELS sanitize_long)

# Repeats some of these tests on a Xen that offers the daemon only XEN_DOMCTL_get_domain_state.
vxs_add_test(update_on_future_xen
  COMMAND update_integration_test
    --gtest_filter=LiveUpdateGuests.H5_Preserves*:HotSwap/GuestsDuringSwap.H9_*
  ENVIRONMENT FAKEXEN_RELEASE=future
  RUNS fakexen update_dummy vxenstored)

# Hostile guests during switches from and to the installed daemons, and those of Xen 4.20.
foreach(kind c ocaml)
  set(script ${CMAKE_CURRENT_SOURCE_DIR}/swap/random_round_trip_test.py)
  vxs_add_test(random_round_trip.${kind}
    PYTHON swap/random_round_trip_test.py ${kind}
    RUNS fakexen machine_api vxenstored)
  vxs_add_test(random_round_trip.${kind}_debian_13
    COMMAND ${PROJECT_SOURCE_DIR}/tests/fakexen/with-debian-13 --offline /usr/bin/python3 -B ${script} ${kind}
    RUNS fakexen machine_api vxenstored)
endforeach()

# The state directories of released versions stay readable.
vxs_add_test(released_state
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/releases/run ${PROJECT_BINARY_DIR}
  RUNS other_boot vxenstored vxs)

vxs_add_test(unsupported_release
  PYTHON releases/unsupported_test.py
  RUNS simulated_host)

vxs_preload_library(hang_before_ready releases/hang_before_ready.cc)

# Needs a build of 0.6.0, so only `tests/long upgrade` runs it.
vxs_test_program(upgrade_test
  SOURCES
    releases/upgrade_test.cc
    update_fixture.cc
  LINK vxs_daemon vxs_test_history GTest::gtest_main
  RUNS crash_at_start fakexen hang_before_ready vxenstored vxs)
add_dependencies(system_tests upgrade_test)
