# Parses the command line, the TOML file and the environment into a Config.
vxs_library(vxs_config
  SOURCES config.cc file.cc options.cc quota.cc settings.cc values.cc
  LINK vxs_protocol CLI11::CLI11)
