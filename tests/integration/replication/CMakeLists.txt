vxs_test(replication_integration_test
  SOURCES
    domain_monitor_test.cc
    simulation.cc
    simulation_test.cc
  LINK vxs_replication_leader vxs_replication_vms vxs_test_env vxs_test_support
  RUNS fakexen vxenstored
  SHARDS 5
  LABELS sanitize_long
  SANITIZERS_SKIP Simulation.*)
vxs_optimise(replication_integration_test)
