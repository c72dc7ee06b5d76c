vxs_library(vxs_journal_writer
  SOURCES
    local_source.cc
    mapped_journal.cc
    open_journal.cc
    overflow_env.cc
    segment_preparer.cc
    segment_store.cc
    tail.cc
  LINK vxs_base vxs_journal vxs_journal_format vxs_journal_recovery vxs_protocol vxs_tree)
