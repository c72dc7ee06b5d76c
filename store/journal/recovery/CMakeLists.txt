vxs_library(vxs_journal_recovery
  SOURCES
    journal_scan.cc
    load_state.cc
    recovery.cc
    segment_scan.cc
  LINK vxs_base vxs_journal vxs_journal_checkpoint vxs_journal_format vxs_tree)
