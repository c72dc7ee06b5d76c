vxs_library(vxs_server_handlers
  SOURCES
    handler_table.cc
    handlers_domain.cc
    handlers_store.cc
    handlers_transaction.cc
    handlers_watch.cc
  LINK vxs_base vxs_protocol vxs_server vxs_server_connection)
