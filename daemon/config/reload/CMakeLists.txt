vxs_library(vxs_config_reload
  SOURCES
    config_loader.cc
    reconfigure.cc
    saved_configuration.cc
  LINK vxs_base vxs_config vxs_journal vxs_logging vxs_protocol vxs_server vxs_supervisor_client
    vxs_supervisor_protocol vxs_update)
