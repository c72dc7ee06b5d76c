vxs_library(vxs_tool_cli
  SOURCES
    command_line.cc
    help.cc
  LINK vxs_base vxs_tool_context vxs_tool_output CLI11::CLI11)
