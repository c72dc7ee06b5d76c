vxs_library(vxs_transactions
  SOURCES
    branch.cc
    branch_log.cc
    branch_set.cc
    fired.cc
    head.cc
    limits.cc
    node_usage.cc
    operation.cc
    recent_changes.cc
    replay.cc
    reply_hash.cc
    rights.cc
    write_deduplicator.cc
  LINK vxs_base vxs_protocol vxs_state vxs_tree)
