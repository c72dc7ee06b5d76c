vxs_test(xenopsd_test
  SOURCES
    comparison_test.cc
    identity_test.cc
  LINK vxs_replication_vms vxs_test_toolstack nlohmann_json::nlohmann_json
  RUNS fakexen vxenstored vxs
  LABELS sanitize_long)
