# The session area: shared memory that preserves connections across a daemon restart. It depends on
# no other library of the project.
vxs_library(vxs_session
  SOURCES
    area_file.cc
    crash_ledger.cc
    session_area.cc
    session_region.cc
    session_slot.cc
    session_stream.cc
  LINK vxs_base vxs_protocol)
