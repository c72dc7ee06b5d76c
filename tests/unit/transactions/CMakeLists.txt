vxs_test(transactions_test
  SOURCES
    branch_log_test.cc
    branch_test.cc
    fired_test.cc
    limits_test.cc
    names_test.cc
    node_usage_test.cc
    operation_test.cc
    resume_property_test.cc
    resume_test.cc
    rights_test.cc
  LINK vxs_test_oracle rapidcheck rapidcheck_gtest
  LABELS sanitize)
