vxs_library(vxs_history_retention
  SOURCES
    chain_writer.cc
    epoch_copy.cc
    pack_compactor.cc
    pack_group_finder.cc
    rollup_branch.cc
    rollup_trimmer.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_protocol)
