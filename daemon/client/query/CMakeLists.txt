vxs_library(vxs_client_query
  SOURCES
    open_store.cc
    queries.cc
  LINK vxs_base vxs_protocol vxs_tool PkgConfig::xenstore)
