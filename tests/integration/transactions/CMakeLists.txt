vxs_test(transactions_integration_test
  SOURCES oracle_test.cc
  LINK vxs_test_oracle rapidcheck
  LABELS sanitize
  SANITIZERS_ENV VXS_SIZE=10000)

vxs_test(merge_test
  SOURCES merge_cases.cc merge_check.cc merge_test.cc
  LINK vxs_test_oracle)
vxs_optimise(merge_test)
