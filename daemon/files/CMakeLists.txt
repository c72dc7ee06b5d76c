vxs_library(vxs_files
  SOURCES
    instance_files.cc
    journal_files.cc
    listener.cc
  LINK vxs_base vxs_config vxs_journal vxs_journal_format vxs_journal_writer vxs_process
    vxs_supervisor_client vxs_supervisor_protocol)
