# Test support for the journal, including a fault-injecting Env.
vxs_library(vxs_journal_test_support
  SOURCES ../fault_env.cc ../state_changes.cc workload.cc
  LINK vxs_journal_writer)

vxs_test(store_record_codec_test
  SOURCES crc32c_test.cc record_codec_test.cc record_golden_test.cc state_codec_test.cc
          ../system_state_test.cc
  LINK vxs_journal_test_support vxs_journal_proto)

vxs_test(store_journal_test
  SOURCES earlier_boot_test.cc journal_test.cc last_batch_test.cc quorum_test.cc recovery_test.cc replay_hook_test.cc tail_test.cc
          unreadable_test.cc
  LINK vxs_journal_test_support)

vxs_test(store_checkpoint_test
  SOURCES checkpoint_test.cc
  LINK vxs_journal_test_support)

vxs_test(store_journal_fault_test
  SOURCES journal_fault_test.cc
  LINK vxs_journal_test_support PARTS 2)

vxs_test(store_journal_crash_test
  SOURCES journal_crash_test.cc
  LINK vxs_journal_test_support PARTS 2)

# Replaces operator new to count allocations.
vxs_test(store_journal_memory_test
  SOURCES journal_memory_test.cc
  LINK vxs_journal_test_support vxs_journal_proto)

vxs_test(store_byte_size_test
  SOURCES ../byte_size_test.cc
  LINK vxs_journal_test_support)

vxs_test(store_keep_free_test
  SOURCES ../keep_free_test.cc
  LINK vxs_journal_test_support)

# Uses real file systems (tmpfs and disk) and kills real processes.
vxs_test(store_journal_posix_test
  SOURCES journal_posix_test.cc
  LINK vxs_journal_test_support)
