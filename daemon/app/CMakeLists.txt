vxs_library(vxs_app
  SOURCES checkpointer.cc checkpoint_scheduler.cc daemon.cc daemon_connections.cc daemon_quorum.cc daemon_serve.cc daemon_update.cc
    saved_configuration.cc history_continuity.cc host.cc incident_file.cc initial_tree.cc journal_loss.cc listener.cc log_commands.cc
    directory_monitor.cc guarded_env.cc poison_reports.cc reconfigure.cc recovery.cc start_times.cc
  LINK vxs_update vxs_transport vxs_hypervisor vxs_server vxs_history_thread vxs_history_reader vxs_journal vxs_config vxs_process vxs_logging)
vxs_executable(vxenstored SOURCES main.cc embedded_elf_note.cc LINK vxs_app vxs_supervisor)
set_target_properties(vxenstored PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/daemon)
