vxs_library(vxs_client_query
  SOURCES
    open_store.cc
    queries.cc
  LINK vxs_base vxs_client vxs_protocol PkgConfig::xenstore)
