vxs_library(vxs_replication_proxy
  SOURCES
    proxy.cc
    proxy_session.cc
  LINK vxs_base vxs_client vxs_loop vxs_logging vxs_process vxs_protocol)
