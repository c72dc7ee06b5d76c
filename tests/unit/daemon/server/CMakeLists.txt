vxs_test(server_test
  SOURCES
    connection/outbox_expiry_test.cc
    connection/outbox_test.cc
    control/control_check_test.cc
    delivery/backpressure_test.cc
    delivery/durability_test.cc
    domains/node_index_test.cc
    execution/journal_space_test.cc
    execution/live_update_test.cc
    execution/ordinal_test.cc
    execution/rebase_test.cc
    execution/record_size_test.cc
    execution/session_test.cc
    handlers/guest_test.cc
    lifecycle/adoption_test.cc
    lifecycle/destruction_test.cc
    lifecycle/introduce_test.cc
    lifecycle/restart_test.cc
    quotas/accounts_test.cc
    quotas/cost_test.cc
    quotas/fairness_test.cc
    quotas/guest_limits_test.cc
    watches/watch_index_test.cc
    watches/watch_model_test.cc
  LINK vxs_journal_writer vxs_server vxs_test_support rapidcheck rapidcheck_gtest
  LABELS sanitize)
