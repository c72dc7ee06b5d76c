# Options, TOML file and environment become one struct Config.
vxs_library(vxs_config
  SOURCES config.cc file.cc options.cc quota.cc settings.cc words.cc
  LINK vxs_protocol CLI11::CLI11)
