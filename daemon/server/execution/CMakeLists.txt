vxs_library(vxs_server_execution
  SOURCES
    admission.cc
    committer.cc
    connection_manager.cc
    refusal_recorder.cc
    state_recorder.cc
    transactions.cc
  LINK vxs_base vxs_journal vxs_protocol vxs_server_common vxs_server_connection
    vxs_server_delivery vxs_server_domains vxs_server_quotas vxs_server_watches vxs_state
    vxs_transactions vxs_update_request)
