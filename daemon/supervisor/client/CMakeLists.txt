vxs_library(vxs_supervisor_client
  SOURCES
    client.cc
    remote_process.cc
  LINK vxs_base vxs_logging vxs_loop vxs_supervisor_protocol)
