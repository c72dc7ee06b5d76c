add_subdirectory(query)

vxs_library(vxs_client
  SOURCES
    client_activity.cc
    domain_usage.cc
    forwarding.cc
    owned_subtree.cc
    status.cc
    watcher.cc
  LINK vxs_base vxs_host_config vxs_protocol)
