# The versioned tree: nodes, child indexes, interned permissions and disk error types.
vxs_library(vxs_store
  SOURCES
    child_index.cc child_order.cc child_set.cc env.cc keep_free.cc perm_set.cc system_hash.cc system_state.cc toolstack_nodes.cc tree.cc tree_load.cc tree_node.cc
    tree_walk.cc watch_set.cc
  LINK vxs_protocol)

foreach(folder journal history history_reader diagnosis migration)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
