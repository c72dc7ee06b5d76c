vxs_library(vxs_tree
  SOURCES
    child_index.cc
    child_order.cc
    child_set.cc
    node.cc
    perm_set.cc
    toolstack_nodes.cc
    tree.cc
  LINK vxs_base vxs_protocol)
