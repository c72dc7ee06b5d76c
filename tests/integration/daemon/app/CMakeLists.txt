vxs_test_library(vxs_fake_replicator
  SOURCES quorum/replicator.cc
  LINK vxs_journal vxs_transport)

vxs_test(app_integration_test
  SOURCES
    attribution_test.cc
    hangup_test.cc
    idle_test.cc
    listener_test.cc
    lost_directory_test.cc
    no_state_test.cc
    second_start_test.cc
    split_store_test.cc
    version_test.cc
    xen_host_test.cc
    xen_release_test.cc
    quorum/failover_test.cc
    quorum/host.cc
    quorum/quorum_test.cc
  LINK vxs_daemon vxs_client vxs_fake_replicator vxs_test_history vxs_test_support
  RUNS fakexen vxenstored vxs
  LABELS sanitize_long)

vxs_test(boot_test
  SOURCES boot_test.cc
  LINK vxs_client vxs_test_support
  RUNS fakexen other_boot vxenstored vxs
  LABELS sanitize_long)

vxs_test(outage_test
  SOURCES outage_test.cc
  LINK vxs_client vxs_test_support
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_preload_library(confinement_probe confinement_probe.cc)
vxs_test(confinement_test
  SOURCES confinement_test.cc users_test.cc
  LINK vxs_client vxs_runtime vxs_test_support
  RUNS confinement_probe vxenstored vxs)
vxs_add_test(confinement_old_kernel
  COMMAND old_kernel $<TARGET_FILE:confinement_test>
  RUNS confinement_test)

# Checks which shared libraries the daemon requires. The sanitizers add their own.
if(NOT VXS_SANITIZE)
  vxs_add_test(needed_libraries
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/needed_libraries
      $<TARGET_FILE:vxenstored>
    RUNS vxenstored)
endif()

if(NOT VXS_SANITIZE)
  vxs_add_test(hardening
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/hardening $<TARGET_FILE:vxenstored>
      $<TARGET_FILE:vxenstored-history> $<TARGET_FILE:vxs>
    RUNS vxenstored vxenstored-history vxs)
endif()
