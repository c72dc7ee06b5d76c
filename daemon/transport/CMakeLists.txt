vxs_library(vxs_transport
  SOURCES
    forwarding_commands.cc
    lease.cc
    quorum.cc
    ring.cc
    ring_resets.cc
    ring_server.cc
    saved_rings.cc
    session.cc
    sessions.cc
    socket_server.cc
    transports.cc
  LINK vxs_base vxs_client vxs_journal vxs_journal_checkpoint vxs_journal_writer vxs_logging
    vxs_loop vxs_migration vxs_process vxs_protocol vxs_server vxs_server_common
    vxs_server_connection vxs_session vxs_supervisor_client vxs_supervisor_protocol
    vxs_transactions vxs_xen)
