add_subdirectory(config)
add_subdirectory(confinement)
add_subdirectory(logging)
add_subdirectory(process)

vxs_library(vxs_host
  SOURCES
    event_loop.cc
    host_info.cc
  LINK vxs_base PkgConfig::libevent)
