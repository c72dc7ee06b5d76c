# Creates a VM on a fake machine, for tools/pool-demo. tools/check builds it too.
vxs_test_program(fake_vm
  SOURCES fake_vm.cc
  LINK vxs_test_support)
add_dependencies(pool_tests fake_vm)

# The commands in docs/how-to/pool.md, on simulated machines.
vxs_add_test(pool_guide
  PYTHON pool_guide_test.py Guide
  RUNS simulated_host vxenstored-replicate)

# The pool's settings and command line. Needs no etcd.
vxs_add_test(pool_command_line
  PYTHON pool_command_line_test.py
  RUNS vxenstored vxenstored-replicate vxs)

# The pool backups that the releases wrote.
vxs_add_test(released_backups
  PYTHON ../../integration/samples/pool_backup_test.py
  RUNS simulated_host vxenstored-copy vxenstored-replicate)

# An administrator's procedures, in known dangerous orders and in random ones.
function(vxs_procedures_test name)
  vxs_add_test(procedures_${name}
    PYTHON procedures_test.py ${ARGN}
    RUNS simulated_host vxenstored-replicate)
endfunction()
vxs_procedures_test(rejoin rejoin)
vxs_procedures_test(used_image used-image)
vxs_procedures_test(random_three_hosts --seed 344 --steps 2)
vxs_procedures_test(random_four_hosts --seed 319 --steps 6)

vxs_add_test(pool_replace_ca
  PYTHON pool_guide_test.py NewCa
  RUNS simulated_host vxenstored-replicate)

vxs_add_test(pool_ports
  PYTHON pool_guide_test.py Ports
  RUNS simulated_host vxenstored-replicate)

# The hotplug script block-pool, and the wait for disk locks at boot.
vxs_add_test(hotplug
  PYTHON hotplug_test.py
  RUNS vxenstored-replicate)

foreach(part Migrations Clocks Stale Hosts)
  vxs_add_test(pool_queries.${part}
    PYTHON pool_queries_test.py ${part}
    RUNS simulated_host vxenstored-copy vxenstored-replicate vxs)
endforeach()

# The history of the HA store across failovers.
foreach(case pins long_journal expiry new_member no_longer_reaches was_away in_memory backup
    clients_record unreachable hung_worker damaged_records)
  vxs_add_test(ha_history_${case}
    PYTHON ha_history_test.py -k ${case}
    RUNS simulated_host vxenstored-replicate)
endforeach()
vxs_add_test(ha_history_withdrawn
  PYTHON ha_history_test.py -k withdrawn
  RUNS simulated_host vxenstored-copy vxenstored-replicate
  LABELS pool)

# The copies of the hosts' histories.
foreach(case dead_host absent_holder reinstallation size_limit full_disk membership hung_transfer
             cut_off_from_etcd max_age memory faults only_a_host_needs_a_daemon exit shutdown)
  vxs_add_test(pool_copies_${case}
    PYTHON pool_copies_test.py Copies.test_${case}
    RUNS simulated_host vxenstored-copy vxenstored-replicate)
endforeach()

# The disk locks with a hung file server, a hung daemon and a restored etcd.
vxs_add_test(lock_faults
  PYTHON lock_faults_test.py LockFaults
  RUNS vxenstored vxenstored-replicate vxs)
foreach(case old_members abandoned)
  vxs_add_test(pool_restore_${case}
    PYTHON lock_faults_test.py -k ${case}
    RUNS simulated_host vxenstored-replicate)
endforeach()

# Sets the system clock of one process back. vxs_preload_library() would define syscall() too.
add_library(clock_step SHARED clock_step.cc)
target_link_libraries(clock_step PRIVATE vxs_flags)
set_target_properties(clock_step PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${VXS_TEST_BIN})

# Replication with real etcd servers.
vxs_test(replication_system_test
  SOURCES
    archive_test.cc
    client_test.cc
    disk_lock_test.cc
    etcd_cluster.cc
    pool_faults_test.cc
    pool_status_test.cc
    pool_test.cc
    pool_vms_test.cc
    forwarding_test.cc
    ha_host.cc
    ha_store_test.cc
    large_store_test.cc
    leadership_test.cc
    load_generator.cc
    operations_test.cc
    replicate.cc
    tcp_proxy.cc
  LINK vxs_replication_grpc vxs_replication vxs_bench vxs_test_support
  RUNS clock_step fakexen other_boot simulated_host vxenstored vxenstored-replicate vxs)

# The part of that program that a plain tools/check runs. It compiles much faster.
vxs_test_program(pool_basics_test
  SOURCES
    disk_lock_test.cc
    etcd_cluster.cc
    ha_host.cc
    ha_store_test.cc
    load_generator.cc
    replicate.cc
    tcp_proxy.cc
  LINK vxs_replication_grpc vxs_test_support vxs_default_paths GTest::gtest_main
  RUNS other_boot simulated_host vxenstored vxenstored-replicate vxs)

function(vxs_pool_test name case)
  vxs_add_test(pool_${name} COMMAND pool_basics_test --gtest_filter=${case} ${ARGN}
    LABELS pool
    PROPERTIES FAIL_REGULAR_EXPRESSION "Running 0 tests" SKIP_REGULAR_EXPRESSION "SKIPPED . 1 test")
endfunction()
vxs_pool_test(disk_lock DiskLock.CommandsRefuseASecondHostWhileAVmIsRunningOrSaved)
vxs_pool_test(graceful_failover HaStore.GracefulFailoverPreservesAllWrites)
vxs_pool_test(flood HaStore.FloodIsThrottledOnEveryMemberAndNoRequestFails)
# The first fault kills the leader.
vxs_pool_test(failover HaStore.StaysLinearizableUnderFaults ENVIRONMENT VXS_SIZE=1)

foreach(program pool_basics_test replication_system_test)
  set_target_properties(${program} PROPERTIES VXS_USES_GRPC ON)
  # The -pthread of gRPC defines this obsolete macro, which would invalidate the precompiled header.
  target_compile_options(${program} PRIVATE -U_REENTRANT)
  if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)  # It compares the option itself.
    set_target_properties(${program} PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
  endif()
endforeach()
