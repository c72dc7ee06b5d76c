vxs_library(vxs_state
  SOURCES
    record.cc
    system_state.cc
    watch_set.cc
  LINK vxs_base vxs_protocol vxs_tree)
