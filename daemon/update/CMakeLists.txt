vxs_library(vxs_update
  SOURCES
    from_oxenstored.cc
    handover_to_stock.cc
    inherited_files.cc
    live_updater.cc
    slot_stream.cc
    stock_quotas.cc
    stock_update.cc
    take_over.cc
    update_marker.cc
    update_start.cc
  LINK vxs_base vxs_history_process vxs_config vxs_logging vxs_process vxs_journal
    vxs_journal_checkpoint vxs_journal_format vxs_journal_recovery vxs_migration
    vxs_migration_stream vxs_protocol vxs_server vxs_server_connection vxs_server_domains
    vxs_server_execution vxs_server_quotas vxs_session vxs_state vxs_supervisor_client
    vxs_supervisor_protocol vxs_transactions vxs_transport vxs_tree vxs_xen)
