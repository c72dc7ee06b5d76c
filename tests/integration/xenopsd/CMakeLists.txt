vxs_test(xenopsd_test
  SOURCES
    comparison_test.cc
    identity_test.cc
  LINK vxs_replication vxs_test_toolstack
  RUNS fakexen vxenstored vxs
  LABELS sanitize_long)
