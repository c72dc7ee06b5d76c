# Runs the real daemon against SIGKILL, missing or corrupt files, and full or failing disks, and
# compares the writes it acknowledged with the recovered store and history.
vxs_library(vxs_crash_support
  SOURCES model.cc repository.cc store_dump.cc
  LINK vxs_test_support vxs_history_reader)

vxs_executable(kill_soak
  SOURCES kill_soak.cc load_client.cc soak.cc soak_options.cc
  LINK vxs_crash_support CLI11::CLI11 Threads::Threads)
add_dependencies(kill_soak vxenstored)

# A short run for each kind of journal segment. `tests/long durability` runs many more kills.
function(vxs_kill_soak name)
  add_test(NAME ${name} COMMAND kill_soak ${ARGN})
  set_tests_properties(${name} PROPERTIES TIMEOUT 1500 LABELS crash
    ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR};VXS_SOURCE_DIR=${CMAKE_SOURCE_DIR}")
endfunction()
vxs_kill_soak(kill_soak_mapped --kills 50 --journal /dev/shm)
vxs_kill_soak(kill_soak_written --kills 20 --journal /tmp)
vxs_kill_soak(kill_soak_disk --kills 20 --journal /tmp --durability disk)
vxs_kill_soak(kill_soak_memory --kills 15 --journal /dev/shm --durability memory)

add_subdirectory(preserved)

vxs_executable(restart_leaks
  SOURCES restart_leaks.cc
  LINK vxs_preserved_clients CLI11::CLI11)
add_dependencies(restart_leaks vxenstored vxenstored-supervise fakexen)
add_test(NAME restart_leaks COMMAND restart_leaks --restarts 50)
set_tests_properties(restart_leaks PROPERTIES TIMEOUT 1500 LABELS crash
  ENVIRONMENT "VXS_BUILD_DIR=${CMAKE_BINARY_DIR};VXS_SOURCE_DIR=${CMAKE_SOURCE_DIR}")

vxs_test(crash_recovery_test
  SOURCES recovery_test.cc
  LINK vxs_crash_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_recovery_test vxenstored)

# Preloaded library that makes the daemon see a different boot ID, to simulate a reboot.
add_library(other_boot SHARED other_boot.cc)
target_link_libraries(other_boot PRIVATE vxs_flags)
vxs_test(crash_reboot_test
  SOURCES reboot_test.cc
  LINK vxs_crash_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_reboot_test vxenstored other_boot)

vxs_test(crash_lost_journal_test
  SOURCES lost_journal_test.cc
  LINK vxs_test_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_lost_journal_test vxenstored fakexen)

vxs_test(crash_power_cut_test
  SOURCES power_cut_test.cc
  LINK vxs_crash_support vxs_journal_writer TIMEOUT 120 LABELS crash)
add_dependencies(crash_power_cut_test vxenstored other_boot)

vxs_test(crash_disk_fault_test
  SOURCES disk_fault_test.cc
  LINK vxs_crash_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_disk_fault_test vxenstored failing_disk)

vxs_test(crash_full_disk_test
  SOURCES full_disk_test.cc
  LINK vxs_crash_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_full_disk_test vxenstored)

# Disk failures combined with daemon crashes, while connections are preserved.
add_library(failing_disk SHARED failing_disk.cc)
target_link_libraries(failing_disk PRIVATE vxs_flags)
vxs_test(crash_preserved_disk_test
  SOURCES preserved_disk_test.cc
  LINK vxs_crash_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_preserved_disk_test vxenstored vxenstored-supervise failing_disk)

# Preloaded library that injects a crash for the poison request tests.
add_library(planted_bug SHARED planted_bug.cc)
target_compile_options(planted_bug PRIVATE -O1 -fno-builtin $<$<CXX_COMPILER_ID:GNU>:-fno-tree-loop-distribute-patterns>)
vxs_test(crash_preserved_test
  SOURCES preserved_damage_test.cc preserved_close_test.cc preserved_poison_test.cc preserved_clients_test.cc preserved/crash_points.cc
  LINK vxs_crash_support vxs_session_area_support TIMEOUT 300 LABELS crash PARTS 2)
add_dependencies(crash_preserved_test vxenstored vxenstored-supervise planted_bug)

# Changes to domains, guests and clients while the daemon is down.
vxs_test(crash_preserved_guests_test
  SOURCES preserved_guests_test.cc
  LINK vxs_crash_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_preserved_guests_test vxenstored vxenstored-supervise fakexen)

# Messages that are in flight on guest rings when the daemon is killed.
vxs_test(crash_preserved_rings_test
  SOURCES preserved_rings_test.cc
  LINK vxs_crash_support vxs_guest_modes TIMEOUT 300 LABELS crash)
add_dependencies(crash_preserved_rings_test vxenstored vxenstored-supervise fakexen)

vxs_test(crash_shutdown_test
  SOURCES preserved/crash_points.cc shutdown_test.cc stopped_rings_test.cc
  LINK vxs_test_support TIMEOUT 300 LABELS crash)
add_dependencies(crash_shutdown_test vxenstored vxenstored-supervise crash_runner fakexen)
