add_subdirectory(cli)
add_subdirectory(commands)
add_subdirectory(commits)
add_subdirectory(context)
add_subdirectory(diagnosis)
add_subdirectory(health)
add_subdirectory(ingest)
add_subdirectory(output)
add_subdirectory(web)

vxs_executable(vxs
  SOURCES main.cc
  LINK vxs_tool_cli vxs_tool_commands vxs_tool_context vxs_tool_output)
set_target_properties(vxs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tools)
