add_subdirectory(query)

vxs_library(vxs_client
  SOURCES
    domain_usage.cc
    status.cc
    watcher.cc
  LINK vxs_base vxs_protocol)
