vxs_library(vxs_history_retention
  SOURCES
    age_limit.cc
    chain_writer.cc
    commit_copier.cc
    epoch_copy.cc
    pack_compactor.cc
    pack_group_finder.cc
    pins.cc
    retention.cc
    rollup_branch.cc
    rollup_trimmer.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_history_index vxs_history_refs vxs_protocol)
