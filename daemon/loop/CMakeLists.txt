vxs_library(vxs_loop
  SOURCES
    event_loop.cc
    scheduler.cc
  LINK PkgConfig::libevent)
