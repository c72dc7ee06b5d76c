add_subdirectory(follower)
add_subdirectory(protocol)

vxs_library(vxs_history_process
  SOURCES
    command_queue.cc
    history_feed.cc
    history_process.cc
    history_program.cc
    history_storage.cc
  LINK vxs_base vxs_config vxs_elf_note vxs_history_protocol vxs_journal vxs_journal_writer
    vxs_loop vxs_process vxs_protocol vxs_server vxs_server_control vxs_state vxs_supervisor_client
    vxs_supervisor_protocol)
