# Reads the Git history, for vxs and for recovery.
vxs_library(vxs_history_reader
  SOURCES
    blame.cc
    change_log.cc
    check.cc
    commit.cc
    fold.cc
    line.cc
    load_tree.cc
    main_line.cc
    moment.cc
    path_trace.cc
    repository.cc
    requests.cc
    stretches.cc
    tree_diff.cc
    tree_view.cc
    vm.cc
  LINK vxs_history vxs_protocol PkgConfig::libgit2 fmt::fmt)
