vxs_library(vxs_supervisor_client
  SOURCES
    client.cc
    remote_process.cc
  LINK vxs_base vxs_host vxs_host_logging vxs_supervisor_protocol)
