vxs_library(vxs_history_follower
  SOURCES
    daemon_link.cc
    follower.cc
    queries.cc
  LINK vxs_base vxs_history_format vxs_history_protocol vxs_history_reader vxs_history_writer
    vxs_config vxs_confinement vxs_process vxs_journal_writer vxs_protocol vxs_state vxs_tree)

vxs_executable(vxenstored-history SOURCES main.cc LINK vxs_history_follower)
set_target_properties(vxenstored-history PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/daemon)
