vxs_library(vxs_server_delivery
  SOURCES
    backpressure.cc
    delivery.cc
  LINK vxs_base vxs_logging vxs_protocol vxs_server_common vxs_server_connection
    vxs_server_domains vxs_server_watches)
