vxs_library(vxs_history_index
  SOURCES
    commit_keys.cc
    index_part.cc
    indexer.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_journal_format vxs_protocol)
