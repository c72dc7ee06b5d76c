vxs_library(vxs_tool_output
  SOURCES
    display.cc
    json.cc
    output.cc
    pager.cc
    permission.cc
    report_filter.cc
  LINK vxs_base vxs_base_json vxs_history_format vxs_history_reader vxs_protocol)
