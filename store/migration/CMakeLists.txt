# Converts the store to and from the state stream of C xenstored.
vxs_library(vxs_migration
  SOURCES export_state.cc import_state.cc loss.cc finalise_import.cc
  LINK vxs_store vxs_protocol)
