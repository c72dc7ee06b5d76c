add_subdirectory(client)
add_subdirectory(protocol)

vxs_library(vxs_supervisor
  SOURCES
    acceptor.cc
    child.cc
    kept_descriptors.cc
    options.cc
    program_selector.cc
    service_manager.cc
    supervisor.cc
    transfer.cc
  LINK vxs_base vxs_host_config vxs_host_logging vxs_host_process vxs_supervisor_protocol CLI11::CLI11)

vxs_executable(vxenstored-supervise SOURCES main.cc LINK vxs_supervisor)
set_target_properties(vxenstored-supervise PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/daemon)
