add_subdirectory(query)

vxs_library(vxs_client
  SOURCES
    forwarding.cc
    lists.cc
    status.cc
  LINK vxs_base vxs_config vxs_protocol nlohmann_json::nlohmann_json)
