add_subdirectory(common)
add_subdirectory(connection)
add_subdirectory(control)
add_subdirectory(delivery)
add_subdirectory(domains)
add_subdirectory(execution)
add_subdirectory(handlers)
add_subdirectory(lifecycle)
add_subdirectory(quotas)
add_subdirectory(watches)

vxs_library(vxs_server
  SOURCES
    initial_tree.cc
    server.cc
    server_status.cc
  LINK vxs_base vxs_client vxs_journal vxs_protocol vxs_server_common vxs_server_connection
    vxs_server_control vxs_server_delivery vxs_server_domains vxs_server_execution
    vxs_server_handlers vxs_server_lifecycle vxs_server_quotas vxs_server_watches vxs_transactions
    vxs_tree vxs_update_request)
