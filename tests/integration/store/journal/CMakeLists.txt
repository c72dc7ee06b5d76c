vxs_test(journal_integration_test
  SOURCES
    journal_crash_test.cc
    journal_fault_test.cc
    journal_posix_test.cc
  LINK vxs_test_journal vxs_test_support
  LABELS sanitize_long threads
  SANITIZERS_SKIP */JournalFaults.* */LossyJournals.*
  SANITIZERS_ENV VXS_SIZE=4)
