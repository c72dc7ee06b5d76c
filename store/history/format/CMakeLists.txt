vxs_library(vxs_history_format
  SOURCES
    change_description.cc
    commit_message.cc
    device_name.cc
    domain_file.cc
    git_path.cc
    layout_version.cc
    meta_file.cc
    pack_group_times.cc
    pin_names.cc
    rollup_message.cc
    subject.cc
    write_coalescer.cc
    xen_path.cc
  LINK vxs_base vxs_history_git vxs_protocol vxs_state vxs_tree vxs_hashes)
