add_subdirectory(checkpoint)
add_subdirectory(format)
add_subdirectory(recovery)
add_subdirectory(writer)

vxs_library(vxs_journal
  SOURCES
    unreadable.cc
  LINK vxs_base vxs_protocol vxs_state vxs_tree)
