# The order of the tests. ctest starts those with the highest cost first, so that the short ones
# fill the end of a run. Both CMake and ctest include this file.

# vxs_test_cost(VARIABLE TEST TIER)
function(vxs_test_cost variable test tier)
  # The tiers, and then the other tests that take more than about 15 s.
  set(order unit lint integration crash bench system
    abuse_test.Guests/Flood
    abuse_test.SmallRun
    abuse_test.Unread
    answers
    app_integration_test.IdleDaemon
    app_integration_test.Journal/LostDirectory
    app_integration_test.SecondStart
    app_integration_test.SocketPath
    clone_cache
    confinement_old_kernel
    conversion
    differential_test.DifferentialTest
    enable_script
    history_followers
    history_power_cut_test.HistoryEpochCrashTest
    history_power_cut_test.HistoryExpirySoak
    history_process_integration_test.HistoryOnSmallDisk
    history_process_integration_test.HistoryProcessTest
    history_process_integration_test.Rotation
    history_publications
    history_year
    json_schema
    kill_soak_all
    merge_test.Merge
    quickstart_setup
    recordings
    recordings_boundary
    recordings_excerpts
    released_samples
    replication_integration_test.DomainMonitorTest
    report_file
    resource_agent_start
    saved_files
    supervisor_integration_test.Supervisor
    vxs_integration_test.Health)
  list(FIND order ${test} cost)
  if(cost EQUAL -1)
    list(FIND order ${tier} cost)
  endif()
  set(${variable} ${cost} PARENT_SCOPE)
endfunction()
