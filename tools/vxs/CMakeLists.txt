add_subdirectory(cli)
add_subdirectory(commands)
add_subdirectory(commits)
add_subdirectory(context)
add_subdirectory(diagnosis)
add_subdirectory(health)
add_subdirectory(output)
add_subdirectory(web)

vxs_library(vxs_tool
  SOURCES
    domain_usage.cc
  LINK vxs_base vxs_client vxs_history_reader vxs_host_config vxs_protocol)

vxs_executable(vxs SOURCES main.cc LINK vxs_tool_cli vxs_tool_commands vxs_tool_context vxs_tool_output)
set_target_properties(vxs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tools)
