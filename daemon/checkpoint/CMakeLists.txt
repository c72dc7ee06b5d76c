vxs_library(vxs_checkpoint
  SOURCES
    checkpoint_scheduler.cc
    checkpointer.cc
  LINK vxs_base vxs_config vxs_journal vxs_journal_checkpoint vxs_loop vxs_process vxs_server
    vxs_tree)
