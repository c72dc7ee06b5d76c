add_subdirectory(config)
add_subdirectory(logging)
add_subdirectory(process)

vxs_library(vxs_host
  SOURCES
    event_loop.cc
  LINK PkgConfig::libevent)
