# Selects the tests of a plain tools/check, which must be quick but cover every part of the product.
# CI runs all the others too. Both CMake and ctest include this file.

# vxs_test_labels(VARIABLE TEST TIER [LABEL...]): returns the labels, with `default` if it applies.
function(vxs_test_labels variable test tier)
  # Each expression matches a test, or a program with all its suites.
  string(JOIN | omitted
    # Tests of the test tools.
    gate lint_new preserved_checkers_test quickstart_setup support_integration_test
    # Further attacks, faults and workloads.
    "abuse_test.(Guests/Flood|History|HistoryQuota|MinimalJournal)"
    allocation_failures resource_agent_mutations
    "app_crash_test.(FullDisk|FullTraceDisk)"
    "fuzz_replay_.*" corpus_handover_test
    "kill_soak_(all|all_on_disk|daemon|guests_load|load|points_ha)"
    collusion_test confinement_old_kernel outage_test restart_leaks session_crash_test swap_soak
    random_round_trip transport_crash_test transport_integration_test tree_collision_test
    supervisor_integration_test.HungSystemd
    update_integration_test.LibraryUpgrade xenopsd_test
    # The maintenance of the history, and its copies.
    "follow_(crashes|faults|following|random)"
    "history_integration_test.(HistorySizeTest|PackCompactionTest)"
    history_followers history_limits_test
    "history_power_cut_test.(Losses/HistoryPowerCut|HistoryExpirySoak)"
    # The details of vxs, and the sweeps over all recordings.
    "recordings(_announcements|_boundary|_durations|_excerpts|_hints|_report)?"
    archive_periods git_as_owner ingest_integration_test json_schema long_command missing_history
    promtool_checks races_recording report_scale source_choice vxs_integration_test xen_tables)
  set(labels ${tier} ${ARGN})
  if(tier MATCHES "^(unit|integration|crash|lint)$" AND NOT "${test}." MATCHES "^(${omitted})[.]")
    list(APPEND labels default)
  endif()
  set(${variable} ${labels} PARENT_SCOPE)
endfunction()
