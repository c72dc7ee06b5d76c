vxs_library(vxs_app
  SOURCES
    checkpoint_scheduler.cc
    checkpointer.cc
    daemon.cc
    daemon_connections.cc
    daemon_quorum.cc
    daemon_serve.cc
    daemon_update.cc
    directory_monitor.cc
    guarded_env.cc
    history_continuity.cc
    host.cc
    incident_file.cc
    initial_tree.cc
    journal_loss.cc
    listener.cc
    log_commands.cc
    poison_reports.cc
    reconfigure.cc
    recovery.cc
    saved_configuration.cc
    start_times.cc
    status_command.cc
  LINK vxs_base vxs_client vxs_history_reader vxs_history_thread vxs_host vxs_host_config
    vxs_host_logging vxs_host_process vxs_journal vxs_protocol vxs_server vxs_session vxs_state
    vxs_supervisor vxs_transactions vxs_transport vxs_tree vxs_update vxs_xen)

vxs_executable(vxenstored SOURCES main.cc embedded_elf_note.cc LINK vxs_app)
set_target_properties(vxenstored PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/daemon)
