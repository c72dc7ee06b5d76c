vxs_library(vxs_history_shadow
  SOURCES
    shadow_dir.cc
    shadow_tree.cc
    snapshot_builder.cc
    vm_names.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_protocol vxs_tree)
