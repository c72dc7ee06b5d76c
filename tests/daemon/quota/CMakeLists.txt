# Quotas and fairness. Each quota in section G of the conformance list is tested at its limit and
# one above it.
vxs_test(daemon_quota_test
  SOURCES accounts_test.cc backpressure_test.cc control_check_test.cc cost_test.cc fairness_test.cc guest_limits_test.cc
    outbox_expiry_test.cc journal_space_test.cc
  LINK vxs_server vxs_test_support TIMEOUT 120)
