vxs_library(vxs_tool_health
  SOURCES
    health_snapshot.cc
    metrics_text.cc
    probe.cc
    problems.cc
    usage_format.cc
  LINK vxs_base vxs_client vxs_client_query vxs_history_format vxs_history_git vxs_history_reader
    vxs_config vxs_process vxs_protocol vxs_tool_context vxs_tool_output)
