# Drops the privileges of the daemon and of the history process.
vxs_library(vxs_confinement
  SOURCES
    confinement.cc
    landlock.cc
    system_calls.cc
    user.cc
  LINK vxs_base PkgConfig::libseccomp)
