vxs_library(vxs_app_startup
  SOURCES
    config_loader.cc
    connections.cc
    fault_detector.cc
    history_continuity.cc
    history_storage.cc
    initial_tree.cc
    recovery.cc
    saved_configuration.cc
    self_confinement.cc
    shutdown_marker.cc
    start_times.cc
    supervisor_role.cc
    xen_setup.cc
  LINK vxs_app_maintenance vxs_base vxs_history_process
    vxs_host vxs_host_config vxs_host_logging vxs_host_process vxs_journal vxs_journal_writer
    vxs_protocol vxs_server vxs_server_common vxs_server_domains vxs_server_watches vxs_state
    vxs_supervisor vxs_supervisor_client vxs_supervisor_protocol vxs_transactions vxs_transport
    vxs_tree vxs_update vxs_xen vxs_host_confinement)
