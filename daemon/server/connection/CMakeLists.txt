vxs_library(vxs_server_connection
  SOURCES
    outbox.cc
    transaction_log.cc
  LINK vxs_base vxs_protocol vxs_server_common vxs_server_quotas vxs_session vxs_state
    vxs_transactions vxs_xen)
