vxs_library(vxs_transport
  SOURCES
    lease.cc
    ring.cc
    ring_resets.cc
    ring_server.cc
    ring_server_sessions.cc
    saved_rings.cc
    session.cc
    sessions.cc
    socket_server.cc
  LINK vxs_base vxs_host vxs_host_logging vxs_host_process vxs_journal vxs_journal_format
    vxs_migration vxs_protocol vxs_server vxs_session vxs_supervisor vxs_transactions vxs_xen)
