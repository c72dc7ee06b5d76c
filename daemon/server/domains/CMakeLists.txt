vxs_library(vxs_server_domains
  SOURCES
    domains.cc
    node_index.cc
  LINK vxs_config vxs_protocol vxs_state vxs_tree)
