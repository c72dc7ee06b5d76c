# Reads the Git history, for vxs and for recovery.
vxs_library(vxs_history_reader
  SOURCES
    blame.cc
    change_log.cc
    check.cc
    commit.cc
    commit_records.cc
    commit_chain.cc
    load_tree.cc
    revision_lookup.cc
    revision.cc
    path_trace.cc
    repository.cc
    requests.cc
    disk_usage.cc
    tree_diff.cc
    tree_view.cc
    vm.cc
  LINK vxs_history vxs_protocol PkgConfig::libgit2 fmt::fmt)
