vxs_library(vxs_update
  SOURCES from_oxenstored.cc give_back.cc left_behind.cc live_updater.cc slot_stream.cc stock_update.cc take_over.cc
    update_note.cc update_start.cc
  LINK vxs_transport vxs_hypervisor vxs_supervisor_client vxs_migration vxs_journal vxs_history vxs_config vxs_process)
