vxs_library(vxs_update
  SOURCES from_oxenstored.cc handover_to_stock.cc inherited_files.cc live_updater.cc slot_stream.cc stock_update.cc take_over.cc
    update_marker.cc update_start.cc
  LINK vxs_transport vxs_hypervisor vxs_supervisor_client vxs_migration vxs_journal vxs_history vxs_config vxs_process)
