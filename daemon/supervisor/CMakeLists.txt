add_subdirectory(client)
add_subdirectory(protocol)

vxs_library(vxs_supervisor
  SOURCES
    acceptor.cc
    broker.cc
    child.cc
    kept_descriptors.cc
    program_selector.cc
    service_manager.cc
    supervisor.cc
    transfer.cc
  LINK vxs_base vxs_config vxs_elf_note vxs_logging vxs_process vxs_supervisor_protocol)
