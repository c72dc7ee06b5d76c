vxs_library(vxs_tool_health
  SOURCES
    health_snapshot.cc
    metrics_text.cc
    problems.cc
    status_json.cc
  LINK vxs_base vxs_history_reader vxs_host_config vxs_host_process vxs_tool vxs_tool_context
    vxs_tool_output)
