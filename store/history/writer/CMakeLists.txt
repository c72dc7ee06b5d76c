vxs_library(vxs_history_writer
  SOURCES
    change_formatter.cc
    commit_writer.cc
    device_changes.cc
    history_quota.cc
    history_writer.cc
    pending_aggregate.cc
    pending_squash.cc
    quota_file.cc
    repair.cc
    squash_policy.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_history_index vxs_history_redact
    vxs_history_refs vxs_history_retention vxs_history_shadow vxs_protocol vxs_state vxs_tree)
