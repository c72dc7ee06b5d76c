vxs_library(vxs_tree
  SOURCES
    child_index.cc
    child_order.cc
    child_set.cc
    perm_set.cc
    toolstack_nodes.cc
    tree.cc
    tree_load.cc
    tree_node.cc
    tree_walk.cc
  LINK vxs_base vxs_protocol)
