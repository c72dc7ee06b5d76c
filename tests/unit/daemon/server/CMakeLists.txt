vxs_test(server_test
  SOURCES
    durability_test.cc
    guest_test.cc
    live_update_test.cc
    outbox_test.cc
    rebase_test.cc
    domains/adoption_test.cc
    domains/destruction_test.cc
    domains/introduce_test.cc
    domains/node_index_test.cc
    domains/ordinal_test.cc
    domains/record_size_test.cc
    domains/restart_test.cc
    domains/session_test.cc
    quotas/accounts_test.cc
    quotas/backpressure_test.cc
    quotas/control_check_test.cc
    quotas/cost_test.cc
    quotas/fairness_test.cc
    quotas/guest_limits_test.cc
    quotas/journal_space_test.cc
    quotas/outbox_expiry_test.cc
    watches/watch_index_test.cc
    watches/watch_model_test.cc
  LINK vxs_journal_writer vxs_server vxs_test_support rapidcheck rapidcheck_gtest
  LABELS sanitize)
