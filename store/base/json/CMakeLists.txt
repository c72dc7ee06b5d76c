vxs_library(vxs_base_json
  SOURCES
    json_line.cc
  LINK nlohmann_json::nlohmann_json)
