vxs_test(history_integration_test
  SOURCES
    commit_window_test.cc
    git_readers.cc
    history_adoption_test.cc
    history_age_test.cc
    history_compaction_test.cc
    history_damage_test.cc
    history_depth_test.cc
    history_domain_events_test.cc
    history_fairness_test.cc
    history_fault_test.cc
    history_index_test.cc
    history_live_copy_test.cc
    history_memory_test.cc
    history_over_quota_recovery_test.cc
    history_over_quota_test.cc
    history_pins_test.cc
    history_redact_test.cc
    history_round_trip_test.cc
    history_size_test.cc
    history_snapshot_test.cc
    history_squash_test.cc
    history_transactions_test.cc
    history_writer_test.cc
    layout_version_test.cc
    name_search_test.cc
    pack_compactor_test.cc
    reader_writer_test.cc
    redaction_test.cc
    subject_test.cc
    timeline_test.cc
  LINK vxs_test_env vxs_test_history
  LABELS sanitize_long
  SANITIZERS_SKIP HistoryFaults.* HistoryFixture.* HistoryMemory* HistorySize*
    PackCompactionTest.*Packs*)

# Replaces fsync() to track which directories were synced.
vxs_test(history_power_cut_test
  SOURCES
    history_power_cut_test.cc
  LINK vxs_copy_worker vxs_test_env vxs_test_history)
