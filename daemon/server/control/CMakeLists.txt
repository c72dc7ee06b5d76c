vxs_library(vxs_server_control
  SOURCES
    control.cc
    control_check.cc
    control_clients.cc
    control_nodes.cc
    control_quota.cc
    control_vxs_quota.cc
    control_watches.cc
  LINK vxs_base vxs_client vxs_protocol vxs_server_common vxs_server_connection vxs_server_domains
    vxs_server_lifecycle vxs_server_quotas vxs_server_watches vxs_transactions vxs_update_request)
