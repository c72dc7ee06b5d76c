vxs_library(vxs_transport
  SOURCES lease.cc ring.cc ring_resets.cc ring_server.cc ring_server_sessions.cc saved_rings.cc session.cc sessions.cc
    socket_server.cc
  LINK vxs_server vxs_event_loop vxs_logging vxs_process vxs_session_area vxs_supervisor_client)
