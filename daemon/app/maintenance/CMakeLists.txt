vxs_library(vxs_app_maintenance
  SOURCES
    access_monitor.cc
    checkpoint_scheduler.cc
    checkpointer.cc
    directory_monitor.cc
    forwarding_commands.cc
    guarded_env.cc
    history_support.cc
    incident_file.cc
    listener.cc
    log_commands.cc
    poison_reports.cc
    reconfigure.cc
    status_command.cc
    update_preparation.cc
  LINK vxs_base vxs_client vxs_history_process vxs_host vxs_host_config vxs_host_logging
    vxs_host_process vxs_journal vxs_journal_checkpoint vxs_protocol vxs_server vxs_server_control
    vxs_server_delivery vxs_server_domains vxs_session vxs_state vxs_supervisor_client
    vxs_supervisor_protocol vxs_transport vxs_tree vxs_update
    vxs_host_confinement vxs_journal_format vxs_journal_writer)
