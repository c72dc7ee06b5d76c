# Converts the store to and from the state stream of C xenstored.
add_subdirectory(stream)

vxs_library(vxs_migration
  SOURCES
    export_state.cc
    finalise_import.cc
    import_state.cc
    loss.cc
  LINK vxs_base vxs_migration_stream vxs_protocol vxs_state vxs_tree)
