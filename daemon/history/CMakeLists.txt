add_subdirectory(follower)
add_subdirectory(protocol)

vxs_library(vxs_history_process
  SOURCES
    command_queue.cc
    history_process.cc
    history_program.cc
  LINK vxs_base vxs_history_protocol vxs_loop vxs_config vxs_process vxs_journal vxs_journal_writer
    vxs_protocol vxs_state vxs_supervisor_client vxs_supervisor_protocol vxs_tree)
