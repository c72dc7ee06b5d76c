# Options, TOML file and environment become one struct Config. CLI11 and toml++
# are slow to compile: each is included by exactly one file.
vxs_library(vxs_config
  SOURCES config.cc file.cc options.cc quota.cc settings.cc words.cc
  LINK vxs_protocol CLI11::CLI11)
target_compile_definitions(vxs_config PRIVATE VXS_VERSION="${PROJECT_VERSION}")
