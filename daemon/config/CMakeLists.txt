add_subdirectory(reload)

# Parses the command line, the TOML file and the environment into a Config.
vxs_library(vxs_config
  SOURCES
    config.cc
    config_files.cc
    file.cc
    options.cc
    quota.cc
    settings.cc
    values.cc
  LINK vxs_base vxs_protocol CLI11::CLI11)
