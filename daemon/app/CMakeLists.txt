vxs_library(vxs_app
  SOURCES
    daemon.cc
    daemon_role.cc
    housekeeper.cc
    resources.cc
    service.cc
    start_times.cc
    supervisor_role.cc
  LINK vxs_base vxs_checkpoint vxs_client vxs_config vxs_config_reload vxs_confinement
    vxs_diagnostics vxs_elf_note vxs_files vxs_history_process vxs_logging vxs_loop vxs_process
    vxs_recovery vxs_server vxs_supervisor vxs_supervisor_client vxs_supervisor_protocol
    vxs_transport vxs_update vxs_xen)

vxs_executable(vxenstored SOURCES main.cc embedded_elf_note.cc LINK vxs_app)
set_target_properties(vxenstored PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/daemon)
add_dependencies(vxenstored vxenstored-history)
