vxs_library(vxs_tool_context
  SOURCES
    context.cc
    daemon_state.cc
    ha_member.cc
    history_command.cc
    history_sync.cc
    live_store.cc
    location.cc
    since.cc
  LINK vxs_base vxs_client vxs_client_query vxs_history_reader vxs_config vxs_journal
    vxs_journal_recovery vxs_protocol vxs_tool_output vxs_tree PkgConfig::xenstore)
