add_subdirectory(elf_note)
add_subdirectory(request)

vxs_library(vxs_update
  SOURCES
    from_oxenstored.cc
    handover_to_stock.cc
    incoming_swap.cc
    inherited_files.cc
    live_updater.cc
    slot_stream.cc
    stock_quotas.cc
    stock_update.cc
    take_over.cc
    update_marker.cc
    update_preparation.cc
    update_start.cc
  LINK vxs_base vxs_config vxs_diagnostics vxs_elf_note vxs_files vxs_history_process vxs_journal
    vxs_journal_checkpoint vxs_journal_format vxs_journal_recovery vxs_logging vxs_migration
    vxs_migration_stream vxs_process vxs_protocol vxs_server vxs_server_common
    vxs_server_connection vxs_server_domains vxs_server_quotas vxs_session vxs_state vxs_supervisor
    vxs_supervisor_client vxs_supervisor_protocol vxs_transactions vxs_transport vxs_tree
    vxs_update_request vxs_xen)
