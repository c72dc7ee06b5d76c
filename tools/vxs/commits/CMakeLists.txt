vxs_library(vxs_tool_commits
  SOURCES
    entry.cc
    entry_summary.cc
    refusal_format.cc
    terminal_log.cc
  LINK vxs_base vxs_history_format vxs_history_reader vxs_protocol vxs_tool_context vxs_tool_output
    nlohmann_json::nlohmann_json)
