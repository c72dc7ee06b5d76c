vxs_library(vxs_server_execution
  SOURCES
    admission.cc
    live_update.cc
  LINK vxs_base vxs_journal vxs_protocol vxs_server vxs_server_control vxs_server_quotas)
