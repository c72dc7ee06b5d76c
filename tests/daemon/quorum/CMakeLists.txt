vxs_test(daemon_quorum_test
  SOURCES host.cc quorum_test.cc replicator.cc failover_test.cc
  LINK vxs_transport vxs_journal_writer vxs_test_support TIMEOUT 120)
add_dependencies(daemon_quorum_test vxenstored vxenstored-supervise)
