vxs_library(vxs_transactions
  SOURCES rights.cc operation.cc reply_hash.cc branch_log.cc branch.cc replay.cc head.cc recent_changes.cc branch_set.cc fired.cc
    limits.cc node_usage.cc
  LINK vxs_store vxs_protocol)
