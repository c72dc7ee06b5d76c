vxs_library(vxs_recovery
  SOURCES
    connections.cc
    fault_detector.cc
    history_continuity.cc
    recovery.cc
    shutdown_marker.cc
    xen_setup.cc
  LINK vxs_base vxs_config vxs_history_process vxs_journal vxs_journal_checkpoint
    vxs_journal_format vxs_journal_writer vxs_process vxs_protocol vxs_server vxs_server_common
    vxs_server_domains vxs_server_watches vxs_state vxs_supervisor_client vxs_transactions
    vxs_transport vxs_update vxs_xen)
