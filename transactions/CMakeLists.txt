vxs_library(vxs_transactions
  SOURCES
    branch.cc
    branch_loader.cc
    branch_log.cc
    branch_set.cc
    conflict.cc
    fired.cc
    head.cc
    limits.cc
    node_usage.cc
    operation.cc
    recent_changes.cc
    reply_hash.cc
    rights.cc
    working_tree.cc
    write_deduplicator.cc
  LINK vxs_tree)
