vxs_library(vxs_server_handlers
  SOURCES
    handler_table.cc
    handlers_domain.cc
    handlers_store.cc
    handlers_transaction.cc
    handlers_watch.cc
  LINK vxs_base vxs_journal vxs_protocol vxs_server_connection vxs_server_control
    vxs_server_delivery vxs_server_domains vxs_server_execution vxs_server_lifecycle
    vxs_transactions)
