vxs_library(vxs_history_refs
  SOURCES
    commit_window.cc
    conflict_ring.cc
    main_branch.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_protocol)
