vxs_library(vxs_replication_proxy
  SOURCES
    proxy.cc
    proxy_session.cc
  LINK vxs_base vxs_client vxs_host vxs_host_logging vxs_host_process vxs_protocol)
