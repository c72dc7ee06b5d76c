vxs_library(vxs_history_test_support
  SOURCES busy_history.cc git_readers.cc git_tool.cc scenario.cc tree_image.cc
  LINK vxs_history vxs_history_reader vxs_journal_writer vxs_store vxs_test_support)

vxs_test(store_history_test
  SOURCES commit_message_test.cc history_round_trip_test.cc
          commit_window_test.cc device_name_test.cc history_writer_test.cc history_message_test.cc git_path_test.cc
          history_domain_events_test.cc history_snapshot_test.cc write_coalescer_test.cc history_memory_test.cc history_depth_test.cc meta_file_test.cc redaction_test.cc subject_test.cc
  LINK vxs_history_test_support
  LABELS history PARTS 2)

vxs_test(store_history_fault_test
  SOURCES history_fault_test.cc history_compaction_test.cc pack_compactor_test.cc
  LINK vxs_history_test_support
  LABELS history PARTS 2)

vxs_test(store_history_squash_test
  SOURCES squash_policy_test.cc history_squash_test.cc
  LINK vxs_history_reader vxs_history_test_support
  LABELS history)

vxs_test(store_history_quota_test
  SOURCES history_quota_test.cc history_over_quota_recovery_test.cc history_over_quota_test.cc
  LINK vxs_history_reader vxs_history_test_support
  LABELS history)

vxs_test(store_history_index_test
  SOURCES history_index_test.cc
  LINK vxs_history_reader vxs_history_test_support
  LABELS history)

vxs_test(store_history_size_test
  SOURCES history_pins_test.cc history_size_test.cc
  LINK vxs_history_reader vxs_history_test_support
  LABELS history PARTS 4)

vxs_test(store_history_redact_test
  SOURCES history_redact_test.cc layout_version_test.cc
  LINK vxs_history_reader vxs_history_test_support
  LABELS history)

# Replaces fsync() to track which directories were synced.
vxs_test(store_history_power_cut_test
  SOURCES history_power_cut_test.cc power_cut_env.cc
  LINK vxs_history_test_support vxs_journal_test_support
  LABELS history PARTS 2)
