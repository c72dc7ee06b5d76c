add_subdirectory(model)

vxs_library(vxs_tool_diagnosis
  SOURCES
    explanation.cc
    instance_finder.cc
    instance_format.cc
    instance_reader.cc
    investigator.cc
    orphans.cc
  LINK vxs_base vxs_history_format vxs_history_git vxs_history_index vxs_history_reader
    vxs_protocol vxs_tool_commits vxs_tool_context vxs_tool_diagnosis_model vxs_tool_output
    nlohmann_json::nlohmann_json)
