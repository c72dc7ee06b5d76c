vxs_library(vxs_history_thread
  SOURCES
    history_command_queue.cc
    history_crash_counter.cc
    history_thread.cc
  LINK vxs_base vxs_history_format vxs_history_writer vxs_host_process vxs_journal
    vxs_journal_writer vxs_protocol vxs_tree)
