vxs_test(journal_test
  SOURCES
    checkpoint_test.cc
    earlier_boot_test.cc
    header_layout_test.cc
    journal_test.cc
    quorum_test.cc
    record_codec_test.cc
    record_golden_test.cc
    recovery_test.cc
    replay_hook_test.cc
    state_codec_test.cc
    tail_test.cc
    unreadable_test.cc
  LINK vxs_journal vxs_test_journal
  LABELS sanitize threads)

# Replaces operator new to count allocations.
vxs_test(journal_memory_test
  SOURCES journal_memory_test.cc
  LINK vxs_journal vxs_test_journal)
vxs_replaces_operator_new(journal_memory_test)
