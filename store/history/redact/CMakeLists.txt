vxs_library(vxs_history_redact
  SOURCES
    history_rewrite.cc
    redacted_message.cc
    redactor.cc
    tree_redactor.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_history_index vxs_history_refs
    vxs_history_retention vxs_protocol)
