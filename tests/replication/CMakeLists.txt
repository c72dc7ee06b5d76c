# In-memory tests of the replication logic and, if the etcd client is built, tests against real etcd
# servers.
vxs_test(replication_test
  SOURCES journal_mirror_test.cc leader_test.cc
  LINK vxs_replication fuzz_support)

vxs_library(vxs_simulation SOURCES simulation.cc ../fuzz/memory_env.cc LINK vxs_replication)
vxs_test(replication_simulation_test SOURCES simulation_test.cc LINK vxs_simulation PARTS 5)

vxs_test(replication_vms_test
  SOURCES domain_monitor_test.cc vm_list_test.cc
  LINK vxs_replication vxs_test_support
  TIMEOUT 60)
add_dependencies(replication_vms_test fakexen vxenstored)

vxs_executable(fake_vm SOURCES fake_vm.cc LINK vxs_test_support)

if(TARGET vxs_etcd)
  vxs_library(vxs_etcd_test_support
    SOURCES etcd_cluster.cc replicate.cc
    LINK vxs_etcd vxs_test_support fmt::fmt)
  add_dependencies(vxs_etcd_test_support other_boot)
  vxs_test(replication_etcd_client_test
    SOURCES client_test.cc
    LINK vxs_etcd_test_support
    TIMEOUT 60)
  vxs_test(replication_etcd_fleet_test
    SOURCES archive_test.cc fleet_test.cc fleet_vms_test.cc roles_test.cc
    LINK vxs_etcd_test_support vxs_replication
    TIMEOUT 120 PARTS 2)
  vxs_test(replication_etcd_ha_test
    SOURCES load_generator.cc ha_host.cc ha_store_test.cc tcp_proxy.cc
    LINK vxs_etcd_test_support vxs_replication
    TIMEOUT 120 PARTS 2)
  add_dependencies(replication_etcd_ha_test vxenstored vxenstored-supervise vxenstored-replicate vxs)
  add_dependencies(replication_etcd_fleet_test fakexen vxenstored vxenstored-replicate vxs)
  # This test checks timing thresholds, which are meaningless in a sanitizer build.
  if(VXS_SANITIZE STREQUAL "")
    vxs_test(replication_etcd_failover_test
      SOURCES large_store_test.cc load_generator.cc ha_host.cc tcp_proxy.cc
      LINK vxs_etcd_test_support vxs_replication vxs_bench
      TIMEOUT 120)
    add_dependencies(replication_etcd_failover_test vxenstored vxenstored-supervise vxenstored-replicate)
  endif()
endif()
