vxs_library(vxs_update_request
  SOURCES
    live_update.cc
  LINK vxs_base vxs_protocol vxs_server_connection vxs_server_delivery)
