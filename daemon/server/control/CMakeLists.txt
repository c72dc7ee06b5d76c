vxs_library(vxs_server_control
  SOURCES
    control.cc
    control_check.cc
    control_quota.cc
    control_vxs_quota.cc
    control_watches.cc
  LINK vxs_base vxs_protocol vxs_server)
