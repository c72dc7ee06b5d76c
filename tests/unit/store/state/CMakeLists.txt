vxs_test(state_test
  SOURCES system_state_test.cc
  LINK vxs_test_journal
  LABELS sanitize)
