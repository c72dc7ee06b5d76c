set(VXS_TIER crash)

add_subdirectory(preserved)
add_subdirectory(session)
add_subdirectory(supervisor)
add_subdirectory(transport)

# Makes the creation of journal files fail.
vxs_preload_library(failing_disk failing_disk.cc)

# Arms a crash point in the next daemon that starts.
vxs_preload_library(crash_at_start crash_at_start.cc ../support/crash_points.cc)

# Injects a crash for the poison request tests.
vxs_preload_library(planted_bug planted_bug.cc)
target_compile_options(planted_bug PRIVATE
  -fno-builtin $<$<CXX_COMPILER_ID:GNU>:-fno-tree-loop-distribute-patterns>)

# Runs the real daemon against SIGKILL, missing or corrupt files, and full or failing disks, and
# compares the writes that it acknowledged with the recovered store and history.
vxs_test(app_crash_test
  SOURCES
    disk_fault_test.cc
    full_disk_test.cc
    lost_journal_test.cc
    power_cut_test.cc
    preserved_clients_test.cc
    preserved_close_test.cc
    preserved_damage_test.cc
    preserved_disk_test.cc
    preserved_guests_test.cc
    preserved_poison_test.cc
    preserved_rings_test.cc
    reboot_test.cc
    recovery_test.cc
    shutdown_test.cc
    stopped_rings_test.cc
  LINK vxs_fake_replicator vxs_guest_modes vxs_test_history vxs_test_session
  RUNS crash_at_start failing_disk fakexen other_boot planted_bug vxenstored
  LABELS sanitize_long threads
  TSAN_ONLY DiskFault.* FailingDiskTest.* HistoryFault.*
    */PreservedClients.* PreservedDiskFault.* StoppedRings.*
    CrashDuringClose.* DamagedSession.* HistoryCrash.* PoisonRequest.* RapidRestarts.* Shutdown.*
  SANITIZERS_SKIP FullDisk.* FullTraceDisk.* PowerCut.*)

# The sanitizers replace memcpy() too, so these tests cannot use them.
vxs_test(crash_attribution_test
  SOURCES crash_attribution_test.cc
  LINK vxs_test_support
  RUNS fakexen planted_bug vxenstored vxs)

# The sanitizers also replace operator new.
vxs_preload_library(failing_new failing_new.cc)
vxs_add_test(allocation_failures
  PYTHON allocation_failure_test.py
  RUNS failing_new simulated_host)

vxs_test_library(vxs_crash_model
  SOURCES model.cc
  LINK vxs_test_history)

vxs_test_program(restart_leaks
  SOURCES restart_leaks.cc
  LINK vxs_preserved_clients vxs_cli11
  RUNS fakexen vxenstored)
vxs_add_test(restart_leaks COMMAND restart_leaks --restarts 50)

vxs_test_program(swap_soak
  SOURCES swap_soak.cc
  LINK vxs_preserved_clients vxs_cli11
  RUNS fakexen vxenstored)
vxs_add_test(swap_soak COMMAND swap_soak --swaps 12 LABELS sanitize_long)
