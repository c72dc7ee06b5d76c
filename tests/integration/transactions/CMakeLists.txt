vxs_test(transactions_integration_test
  SOURCES oracle_test.cc
  LINK vxs_test_oracle rapidcheck
  LABELS sanitize
  SANITIZERS_ENV VXS_SIZE=10000)
