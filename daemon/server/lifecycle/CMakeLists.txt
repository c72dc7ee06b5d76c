vxs_library(vxs_server_lifecycle
  SOURCES
    identity_checker.cc
    lifecycle.cc
    node_cleaner.cc
  LINK vxs_base vxs_logging vxs_journal vxs_protocol vxs_server_common vxs_server_connection
    vxs_server_delivery vxs_server_domains vxs_server_execution vxs_server_quotas vxs_state
    vxs_transactions vxs_tree vxs_xen)
