add_subdirectory(maintenance)
add_subdirectory(startup)

vxs_library(vxs_app
  SOURCES
    daemon.cc
  LINK vxs_app_maintenance vxs_app_startup vxs_base vxs_client vxs_history_process vxs_loop
    vxs_config vxs_logging vxs_process vxs_server vxs_server_common
    vxs_server_domains vxs_supervisor_client vxs_transport vxs_update vxs_xen)

vxs_executable(vxenstored SOURCES main.cc embedded_elf_note.cc LINK vxs_app)
set_target_properties(vxenstored PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/daemon)
add_dependencies(vxenstored vxenstored-history)
