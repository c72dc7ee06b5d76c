# Selects the tests of a plain tools/check, which must be quick but cover every part of the product,
# and those that are too slow for .ci/run. Both CMake and ctest include this file.

# vxs_test_labels(VARIABLE TEST TIER [LABEL...]): returns the labels, with `default` or `slow`.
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
  # Together, these take more than half of the time of all tests.
  string(JOIN | slow
    # The browser, the packages, and random workloads that the soaks extend.
    "web_ui_(agreement|keys|lists|performance|pool|races|recordings)" packages_lifecycle
    "procedures_.*" random_round_trip "replication_system_test.(Forwarding|HaStore|Leadership)"
    # Further procedures and faults of pools, and of the copies.
    "ha_history_(long_journal|pins|was_away)" hotplug lock_faults "pool_queries.(Hosts|Migrations)"
    pool_replace_ca "pool_restore_.*" restore_model
    "follow_(faults|following)" history_followers
    # Sweeps over all recordings and corpora, measurements, and tests of the test tools.
    "recordings_(announcements|boundary|durations|hints|report)" races_recording
    archive_periods corpus_handover_test "bench_(quick|whole_history)" footprint_test
    preserved_checkers_test resource_agent_mutations)
  set(labels ${tier} ${ARGN})
  if(tier MATCHES "^(unit|integration|crash|lint)$" AND NOT "${test}." MATCHES "^(${omitted})[.]")
    list(APPEND labels default)
  elseif("${test}." MATCHES "^(${slow})[.]")
    list(APPEND labels slow)
  endif()
  set(${variable} ${labels} PARENT_SCOPE)
endfunction()
