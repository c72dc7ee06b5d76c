# Reads the Git history, for vxs and for recovery.
vxs_library(vxs_history_reader
  SOURCES
    blame.cc
    change_log.cc
    check.cc
    commit.cc
    commit_chain.cc
    commit_records.cc
    disk_usage.cc
    load_tree.cc
    path_trace.cc
    repository.cc
    requests.cc
    revision.cc
    revision_lookup.cc
    tree_diff.cc
    tree_view.cc
    vm.cc
    vm_nodes.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_history_index vxs_protocol vxs_tree)
