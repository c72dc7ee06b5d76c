vxs_library(vxs_diagnostics
  SOURCES
    diagnostics.cc
    incident_file.cc
    log_commands.cc
    poison_reports.cc
    status_command.cc
  LINK vxs_base vxs_client vxs_config vxs_confinement vxs_history_process vxs_journal_writer
    vxs_logging vxs_process vxs_protocol vxs_server vxs_server_common vxs_server_control
    vxs_server_delivery vxs_server_domains vxs_session vxs_supervisor_client vxs_transport vxs_tree)
