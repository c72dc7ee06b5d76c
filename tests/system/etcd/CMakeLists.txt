# Creates a VM on a fake machine, for tools/fleet-demo.
vxs_test_program(fake_vm
  SOURCES fake_vm.cc
  LINK vxs_test_support)

# The setup commands in the guides, on simulated machines.
vxs_add_test(first_steps
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/first_steps_test.py
  RUNS vxenstored vxenstored-replicate vxs)

# Replication with real etcd servers.
vxs_test(replication_system_test
  SOURCES
    archive_test.cc
    client_test.cc
    disk_lock_test.cc
    etcd_cluster.cc
    fleet_faults_test.cc
    fleet_test.cc
    fleet_vms_test.cc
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
  RUNS fakexen other_boot vxenstored vxenstored-replicate vxs)
set_target_properties(replication_system_test PROPERTIES VXS_USES_GRPC ON)
# The -pthread of gRPC defines this obsolete macro, which would invalidate the precompiled header.
target_compile_options(replication_system_test PRIVATE -U_REENTRANT)
