vxs_test(replication_integration_test
  SOURCES
    domain_monitor_test.cc
    simulation.cc
    simulation_test.cc
  LINK vxs_replication vxs_test_env vxs_test_support
  RUNS fakexen vxenstored
  LABELS sanitize_long
  SANITIZERS_SKIP Simulation.*)
vxs_optimise(replication_integration_test)
